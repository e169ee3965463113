using System.Text;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Formats;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Requests;

/// <summary>
/// A form with the fields <c>key</c>, <c>value</c> and <c>ttl</c>. Unlike ASP.NET's form reader,
/// <see cref="ReadAsync"/> refuses unknown fields and invalid UTF-8.
/// </summary>
internal sealed record PostedForm(string Key, byte[] Value, string ContentType, TimeSpan? TimeToLive)
{
    private const string Multipart = "multipart/form-data";
    private const string UrlEncoded = "application/x-www-form-urlencoded";

    private static readonly ApiProblem NotAForm = new(
        StatusCodes.Status415UnsupportedMediaType,
        ProblemType.UnsupportedMediaType,
        $"this route takes a form: {UrlEncoded} or {Multipart} with the fields key and value"
    );

    /// <summary>Returns the maximum length of a form. Percent-encoding can triple the length of a value.</summary>
    public static int MaxBytesFor(int maxValueBytes) => checked((3 * maxValueBytes) + (64 * 1024));

    /// <summary>
    /// Returns the form in a request's body, or an error. Reserves the form's memory in <paramref name="account"/>.
    /// </summary>
    public static async ValueTask<(PostedForm? Form, ApiProblem? Error)> ReadAsync(
        HttpRequest request,
        int maxValueBytes,
        ClientAccount account
    )
    {
        if (!MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type))
        {
            return (null, NotAForm);
        }

        bool isMultipart = type.MediaType.Equals(Multipart, StringComparison.OrdinalIgnoreCase);
        bool isUrlEncoded = type.MediaType.Equals(UrlEncoded, StringComparison.OrdinalIgnoreCase);
        if (!isMultipart && !isUrlEncoded)
        {
            return (null, NotAForm);
        }

        (byte[]? body, ApiProblem? error) = await RequestBody.ReadAsync(
            request,
            MaxBytesFor(maxValueBytes),
            account,
            ApiProblem.ValueTooLarge(maxValueBytes)
        );
        if (body is null)
        {
            return (null, error);
        }

        var fields = new FormFields(maxValueBytes);
        if (isMultipart)
        {
            string? boundary = HeaderUtilities.RemoveQuotes(type.Boundary).Value;
            error = await fields.ReadMultipartAsync(body, boundary);
        }
        else
        {
            error = fields.ReadUrlEncoded(body);
        }

        PostedForm? form = null;
        if (error is null)
        {
            (form, error) = fields.ToForm();
        }

        // The form has its own copy of the value, and the body is no longer needed. So keep only the value's size
        // reserved.
        int valueBytes = form?.Value.Length ?? 0;
        account.Release(body.Length - valueBytes);
        return (form, error);
    }
}

/// <summary>Collects the fields of a form. Their bytes are slices of the body, and not copies.</summary>
internal sealed class FormFields(int maxValueBytes)
{
    private const string PlainText = "text/plain; charset=utf-8";
    private const int MaxParts = 16;
    private const int MaxPartHeaders = 16;
    private const int MaxPartHeaderBytes = 16 * 1024;
    private const int MaxBoundaryLength = 128;
    private const int MaxTtlBytes = 64;

    // The name of a URL-encoded field is cut to this length. Every known name is shorter, so the cut affects only the
    // error message for an unknown field.
    private const int MaxNameBytes = 40;

    private readonly Dictionary<string, Field> _fields = [];

    /// <summary>Decodes an urlencoded form in place. Returns the error, or null.</summary>
    public ApiProblem? ReadUrlEncoded(Memory<byte> body)
    {
        Memory<byte> rest = body;
        for (int count = 0; !rest.IsEmpty; count++)
        {
            if (count == MaxParts)
            {
                return ApiProblem.BadRequest($"the form has more than {MaxParts} fields");
            }

            (Memory<byte> field, rest) = SplitAtFirst(rest, '&');
            if (field.IsEmpty)
            {
                continue;
            }

            ApiProblem? error = AddUrlEncoded(field);
            if (error is not null)
            {
                return error;
            }
        }

        return null;
    }

    /// <summary>Reads a multipart form. Returns the error, or null.</summary>
    public async ValueTask<ApiProblem?> ReadMultipartAsync(byte[] body, string? boundary)
    {
        if (string.IsNullOrEmpty(boundary) || boundary.Length > MaxBoundaryLength)
        {
            return ApiProblem.BadRequest("the multipart form's Content-Type has no boundary, or one that is too long");
        }

        var reader = new MultipartReader(boundary, new MemoryStream(body))
        {
            HeadersCountLimit = MaxPartHeaders,
            HeadersLengthLimit = MaxPartHeaderBytes,
        };
        try
        {
            int count = 0;
            while (await reader.ReadNextSectionAsync() is { } section)
            {
                // Read the section to its end, because only then is its length known. The field's content is then a
                // slice of "body", without a copy.
                await section.Body.DrainAsync(CancellationToken.None);
                ReadOnlyMemory<byte> content = body.AsMemory(
                    (int)section.BaseStreamOffset!.Value,
                    (int)section.Body.Length
                );
                count++;
                if (count > MaxParts)
                {
                    return ApiProblem.BadRequest($"the form has more than {MaxParts} parts");
                }

                ApiProblem? error = AddSection(section, content);
                if (error is not null)
                {
                    return error;
                }
            }

            return null;
        }
        catch (Exception exception) when (exception is InvalidDataException or IOException)
        {
            return ApiProblem.BadRequest("the multipart form is malformed or cut short");
        }
    }

    /// <summary>Checks the fields. Returns the form or the error.</summary>
    public (PostedForm? Form, ApiProblem? Error) ToForm()
    {
        if (!_fields.TryGetValue("key", out Field key))
        {
            return (null, ApiProblem.BadRequest("the form has no field key"));
        }

        if (!_fields.TryGetValue("value", out Field value))
        {
            return (null, ApiProblem.BadRequest("the form has no field value"));
        }

        if (value.Bytes.Length > maxValueBytes)
        {
            return (null, ApiProblem.ValueTooLarge(maxValueBytes));
        }

        string? problem = ProblemWithKey(key.Bytes.Span) ?? ProblemWithValue(value);
        if (problem is not null)
        {
            return (null, ApiProblem.BadRequest(problem));
        }

        if (!TimeToLive.TryParse(TimeToLiveText(), out TimeSpan? timeToLive, out problem))
        {
            return (null, ApiProblem.BadRequest(problem));
        }

        string keyText = Encoding.UTF8.GetString(key.Bytes.Span);
        var form = new PostedForm(keyText, value.Bytes.ToArray(), value.ContentType ?? PlainText, timeToLive);
        return (form, null);
    }

    // If there is no separator, Before has all bytes.
    private static (Memory<byte> Before, Memory<byte> After) SplitAtFirst(Memory<byte> bytes, char separator)
    {
        int index = bytes.Span.IndexOf((byte)separator);
        if (index < 0)
        {
            return (bytes, Memory<byte>.Empty);
        }

        return (bytes[..index], bytes[(index + 1)..]);
    }

    private ApiProblem? AddUrlEncoded(Memory<byte> field)
    {
        (Memory<byte> name, Memory<byte> value) = SplitAtFirst(field, '=');
        int nameLength = PercentDecoder.DecodeInPlace(name.Span, plusIsSpace: true);
        int valueLength = PercentDecoder.DecodeInPlace(value.Span, plusIsSpace: true);
        if (nameLength < 0 || valueLength < 0)
        {
            return ApiProblem.BadRequest(
                "the form has an invalid percent-encoding: each % must be followed by two hexadecimal digits"
            );
        }

        string nameText = Encoding.UTF8.GetString(name.Span[..Math.Min(nameLength, MaxNameBytes)]);
        return Add(nameText, new Field(value[..valueLength], ContentType: null));
    }

    private ApiProblem? AddSection(MultipartSection section, ReadOnlyMemory<byte> value)
    {
        string? header = section.ContentDisposition;
        if (!ContentDispositionHeaderValue.TryParse(header, out ContentDispositionHeaderValue? disposition))
        {
            return ApiProblem.BadRequest("a part of the multipart form has no Content-Disposition");
        }

        string name = HeaderUtilities.RemoveQuotes(disposition.Name).Value ?? "";
        return Add(name, new Field(value, section.ContentType));
    }

    private ApiProblem? Add(string name, Field field)
    {
        if (name is not ("key" or "value" or "ttl"))
        {
            return ApiProblem.BadRequest(
                $"the field {RequestTarget.Printable(name)} is not known here; "
                    + "a form has key, value and, if it is to expire, ttl"
            );
        }

        if (!_fields.TryAdd(name, field))
        {
            return ApiProblem.BadRequest($"the field {name} is given twice");
        }

        return null;
    }

    private string? TimeToLiveText()
    {
        if (!_fields.TryGetValue("ttl", out Field ttl))
        {
            return null;
        }

        // A field that is too long is not decoded but replaced by "", which TimeToLive.TryParse refuses like any
        // invalid number.
        return ttl.Bytes.Length > MaxTtlBytes ? "" : Encoding.UTF8.GetString(ttl.Bytes.Span);
    }

    private static string? ProblemWithKey(ReadOnlySpan<byte> key)
    {
        if (key.Length > KeyRules.MaxBytes)
        {
            return $"the key is longer than {KeyRules.MaxBytes} bytes of UTF-8";
        }

        if (!Utf8.IsValid(key))
        {
            return "the key is not valid UTF-8";
        }

        return KeyRules.FindError(Encoding.UTF8.GetString(key));
    }

    private static string? ProblemWithValue(Field value)
    {
        if (value.ContentType is not null)
        {
            return KnownHeaders.ProblemWithContentType(value.ContentType);
        }

        if (!Utf8.IsValid(value.Bytes.Span))
        {
            return "the value is not valid UTF-8; post other bytes as a raw body or as a part with a Content-Type";
        }

        return null;
    }

    private readonly record struct Field(ReadOnlyMemory<byte> Bytes, string? ContentType);
}
