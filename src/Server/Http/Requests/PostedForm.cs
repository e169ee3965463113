using System.Text;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Net.Http.Headers;

namespace Diststore.Server.Http.Requests;

/// <summary>
/// A form with the fields <c>key</c>, <c>value</c> and <c>ttl</c>. Unlike the framework's form reader, it refuses
/// unknown fields and invalid UTF-8.
/// </summary>
internal sealed record PostedForm(string Key, byte[] Value, string ContentType, TimeSpan? TimeToLive)
{
    /// <summary>Reads a form. Returns it or the error. <paramref name="lease"/> holds its memory.</summary>
    public static async ValueTask<(PostedForm? Form, ApiProblem? Error)> ReadAsync(
        HttpRequest request,
        ServerOptions options,
        MemoryLease lease
    )
    {
        _ = MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type);
        bool isMultipart = type?.MediaType.Equals("multipart/form-data", StringComparison.OrdinalIgnoreCase) == true;
        if (
            !isMultipart
            && type?.MediaType.Equals("application/x-www-form-urlencoded", StringComparison.OrdinalIgnoreCase) != true
        )
        {
            return (
                null,
                new ApiProblem(
                    StatusCodes.Status415UnsupportedMediaType,
                    ProblemType.UnsupportedMediaType,
                    "this route takes a form: application/x-www-form-urlencoded or multipart/form-data with the fields key and value"
                )
            );
        }

        int maxBytes = (int)Math.Min(options.MaxFormBytes, Array.MaxLength);
        (byte[]? body, ApiProblem? error) = await RequestBody.ReadAsync(
            request,
            maxBytes,
            lease,
            ApiProblem.TooLarge(options.MaxValueBytes)
        );
        if (body is null)
        {
            return (null, error);
        }

        var fields = new FormFields(options.MaxValueBytes);
        error = isMultipart
            ? await fields.ReadMultipartAsync(body, HeaderUtilities.RemoveQuotes(type!.Boundary).Value)
            : fields.ReadUrlEncoded(body);
        (PostedForm? form, error) = error is null ? fields.ToForm() : (null, error);
        lease.Release(body.Length - (form?.Value.Length ?? 0));
        return (form, error);
    }
}

/// <summary>The fields of a form, as parts of its body.</summary>
internal sealed class FormFields(int maxValueBytes)
{
    private const string PlainText = "text/plain; charset=utf-8";
    private const int MaxParts = 16;
    private const int MaxPartHeaders = 16;
    private const int MaxPartHeaderBytes = 16 * 1024;
    private const int MaxBoundaryLength = 128;
    private const int MaxTtlBytes = 64;

    // More than any known name has. Error messages show this much of an unknown one.
    private const int MaxNameBytes = 40;

    private readonly Dictionary<string, (ReadOnlyMemory<byte> Bytes, string? Type)> _fields = [];

    /// <summary>Decodes an urlencoded form in place. Returns the error, or null.</summary>
    public ApiProblem? ReadUrlEncoded(Memory<byte> body)
    {
        ApiProblem? error = null;
        for (int fields = 0; !body.IsEmpty && error is null; fields++)
        {
            if (fields == MaxParts)
            {
                return ApiProblem.BadRequest($"the form has more than {MaxParts} fields");
            }

            int end = body.Span.IndexOf((byte)'&');
            Memory<byte> field = end < 0 ? body : body[..end];
            body = end < 0 ? default : body[(end + 1)..];
            int equals = field.Span.IndexOf((byte)'=');
            Memory<byte> name = equals < 0 ? field : field[..equals];
            Memory<byte> value = equals < 0 ? default : field[(equals + 1)..];
            int nameLength = PercentDecoder.DecodeInPlace(name.Span, plusIsSpace: true);
            int valueLength = PercentDecoder.DecodeInPlace(value.Span, plusIsSpace: true);
            error =
                nameLength < 0 || valueLength < 0
                    ? ApiProblem.BadRequest(
                        "the form has an invalid percent-encoding: each % must be followed by two hexadecimal digits"
                    )
                : field.IsEmpty ? null
                : Add(
                    Encoding.UTF8.GetString(name.Span[..Math.Min(nameLength, MaxNameBytes)]),
                    value[..valueLength],
                    type: null
                );
        }

        return error;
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
            ApiProblem? error = null;
            for (int part = 0; error is null && await reader.ReadNextSectionAsync() is { } section; part++)
            {
                await section.Body.DrainAsync(CancellationToken.None);
                ReadOnlyMemory<byte> value = body.AsMemory(
                    (int)section.BaseStreamOffset!.Value,
                    (int)section.Body.Length
                );
                error =
                    part == MaxParts ? ApiProblem.BadRequest($"the form has more than {MaxParts} parts")
                    : ContentDispositionHeaderValue.TryParse(
                        section.ContentDisposition,
                        out ContentDispositionHeaderValue? disposition
                    )
                        ? Add(HeaderUtilities.RemoveQuotes(disposition.Name).Value ?? "", value, section.ContentType)
                    : ApiProblem.BadRequest("a part of the multipart form has no Content-Disposition");
            }

            return error;
        }
        catch (Exception exception) when (exception is InvalidDataException or IOException)
        {
            return ApiProblem.BadRequest("the multipart form is malformed or cut short");
        }
    }

    /// <summary>Checks the fields. Returns the form or the error.</summary>
    public (PostedForm? Form, ApiProblem? Error) ToForm()
    {
        if (
            !_fields.TryGetValue("key", out (ReadOnlyMemory<byte> Bytes, string? Type) key)
            || !_fields.TryGetValue("value", out (ReadOnlyMemory<byte> Bytes, string? Type) value)
        )
        {
            return (
                null,
                ApiProblem.BadRequest($"the form has no field {(_fields.ContainsKey("key") ? "value" : "key")}")
            );
        }

        if (value.Bytes.Length > maxValueBytes)
        {
            return (null, ApiProblem.TooLarge(maxValueBytes));
        }

        string? problem = ProblemWithKey(key.Bytes.Span)
            ?? (
                value.Type is not null ? KnownHeaders.ProblemWithContentType(value.Type)
                : Utf8.IsValid(value.Bytes.Span) ? null
                : "the value is not valid UTF-8; post other bytes as a raw body or as a part with a Content-Type"
            );
        string? ttl = _fields.TryGetValue("ttl", out (ReadOnlyMemory<byte> Bytes, string? Type) field)
            ? field.Bytes.Length > MaxTtlBytes
                ? ""
                : Encoding.UTF8.GetString(field.Bytes.Span)
            : null;
        return problem is null && TimeToLive.TryParse(ttl, out TimeSpan? timeToLive, out problem)
            ? (
                new PostedForm(
                    Encoding.UTF8.GetString(key.Bytes.Span),
                    value.Bytes.ToArray(),
                    value.Type ?? PlainText,
                    timeToLive
                ),
                null
            )
            : (null, ApiProblem.BadRequest(problem));
    }

    private ApiProblem? Add(string name, ReadOnlyMemory<byte> bytes, string? type) =>
        name is not ("key" or "value" or "ttl")
            ? ApiProblem.BadRequest(
                $"the field {RequestTarget.Printable(name)} is not known here; a form has key, value and, if it is to expire, ttl"
            )
        : !_fields.TryAdd(name, (bytes, type)) ? ApiProblem.BadRequest($"the field {name} is given twice")
        : null;

    private static string? ProblemWithKey(ReadOnlySpan<byte> key) =>
        key.Length > KeyRules.MaxBytes ? $"the key is longer than {KeyRules.MaxBytes} bytes of UTF-8"
        : !Utf8.IsValid(key) ? "the key is not valid UTF-8"
        : KeyRules.FindError(Encoding.UTF8.GetString(key));
}
