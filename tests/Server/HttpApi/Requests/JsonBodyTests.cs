using System.Text;
using System.Text.Json;
using CsCheck;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.HttpApi.Requests;

/// <summary>JSON bodies are read strictly, and errors name the path. The test body has members of all types.</summary>
public sealed class JsonBodyTests
{
    private const int MaxSteps = 3;
    private const int MaxValueBytes = 6;
    private const int Inputs = 40_000;

    // Every accepted body is compared with what JsonDocument reads.
    private static readonly JsonDocumentOptions Strict = new()
    {
        MaxDepth = JsonBody.MaxDepth,
        AllowDuplicateProperties = false,
    };

    private static Gen<string> Values { get; } =
        Gen.OneOf(
            Gen.Byte.Array[0, MaxValueBytes].Select(static bytes => $"\"value\":\"{Convert.ToBase64String(bytes)}\""),
            Gen.Long.Select(static number => $"\"number\":{number}"),
            Gen.OneOf("\"none\"", "0.5", "1e3", "2.50", "1e999").Select(static seconds => $"\"ttl\":{seconds}"),
            Gen.Bool.Select(static flag => $"\"flag\":{(flag ? "true" : "false")}"),
            Gen.OneOf("k", "ü", "😀", "a/b", "", " ").Select(static key => $"\"key\":{JsonSerializer.Serialize(key)}")
        );

    private static Gen<byte[]> Right { get; } =
        Values
            .Array[0, 3]
            .Array[0, MaxSteps]
            .Select(static steps =>
                Encoding.UTF8.GetBytes(
                    $"{{\"steps\":[{string.Join(',', steps.Select(static step => $"{{{string.Join(", ", step)}}}"))}]}}"
                )
            );

    private static Gen<byte[]> Pieces { get; } =
        Gen.OneOf(
                "{",
                "}",
                "[",
                "]",
                ":",
                ",",
                "\"",
                "\\",
                "\"steps\"",
                "\"key\"",
                "\"value\"",
                "\"number\"",
                "\"flag\"",
                "{\"steps\":[{",
                "}]}",
                "\"QQ==\"",
                "\"QR==\"",
                "true",
                "false",
                "null",
                "0",
                "-1",
                "1e3",
                "1.0",
                "9223372036854775808",
                "\\u0000",
                "\\ud800",
                "\\udc00",
                "\\u0061",
                "//",
                "/**/",
                " ",
                "\n",
                "\u00ff",
                "\0"
            )
            .Array[0, 20]
            .Select(static pieces => Encoding.Latin1.GetBytes(string.Concat(pieces)));

    [Theory]
    [InlineData("", "line 1, byte 1")]
    [InlineData(" ", "line 1, byte 2")]
    [InlineData("[]", "the body: ")]
    [InlineData("null", "the body: ")]
    [InlineData("{", "line 1, byte 2")]
    [InlineData("{\"steps\":[]", "line 1, byte 12")]
    [InlineData("{\"steps\":[],}", "line 1, byte 13")]
    [InlineData("{\"steps\":[{},]}", "line 1, byte 14")]
    [InlineData("{\"steps\":[]} x", "line 1, byte 14")]
    [InlineData("{\"steps\":[]}{}", "line 1, byte 13")]
    [InlineData("{\n \"steps\": // no\n []}", "line 2, byte 11")]
    [InlineData("{/**/}", "line 1, byte 2")]
    [InlineData("{'steps':[]}", "line 1, byte 2")]
    [InlineData("{\"steps\":[[[[[[[[]]]]]]]]}", "not valid JSON at line 1, byte 1")]
    [InlineData("{\"steps\":[[[[[[[]]]]]]]}", "steps[0]: ")]
    [InlineData("{\"steps\":[],\"steps\":[]}", "steps: unknown or repeated")]
    [InlineData("{\"steps\":[],\"step\\u0073\":[]}", "steps: unknown or repeated")]
    [InlineData("{\"Steps\":[]}", "Steps: unknown or repeated")]
    [InlineData("{\"\\ud800\":1}", "the body: ")]
    [InlineData("{\"a b\":1}", "$['a b']: unknown")]
    [InlineData("{\"steps\":{}}", "steps: ")]
    [InlineData("{\"steps\":null}", "steps: ")]
    [InlineData("{\"steps\":[null]}", "steps[0]: ")]
    [InlineData("{\"steps\":[{},{},{},{}]}", "steps[3]: there are more than 3 elements")]
    [InlineData("{\"steps\":[{},{\"x\":1}]}", "steps[1].x: unknown")]
    [InlineData("{\"steps\":[{\"key\":1}]}", "steps[0].key: ")]
    [InlineData("{\"steps\":[{\"key\":null}]}", "steps[0].key: ")]
    [InlineData("{\"steps\":[{\"key\":\"\\ud83d\"}]}", "steps[0].key: ")]
    [InlineData("{\"steps\":[{\"key\":\"\\ude00x\"}]}", "steps[0].key: ")]
    [InlineData("{\"steps\":[{\"key\":\"\n\"}]}", "line 1, byte 19")]
    [InlineData("{\"steps\":[{\"value\":\"QQ\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"QQ=\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"QR==\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"QQ==QQ==\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"====\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"Q Q==\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"QQ==\\n\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"Q_-A\"}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":\"\\ud800\"}]}", "steps[0].value: ")]
    [InlineData("{\"steps\":[{\"value\":7}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":1234}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":true}]}", "steps[0].value: the value is not Base64")]
    [InlineData("{\"steps\":[{\"value\":null}]}", "steps[0].value: ")]
    [InlineData("{\"steps\":[{\"number\":1.0}]}", "steps[0].number: ")]
    [InlineData("{\"steps\":[{\"number\":1e3}]}", "steps[0].number: ")]
    [InlineData("{\"steps\":[{\"number\":9223372036854775808}]}", "steps[0].number: ")]
    [InlineData("{\"steps\":[{\"number\":01}]}", "line 1, byte 22")]
    [InlineData("{\"steps\":[{\"number\":+1}]}", "line 1, byte 21")]
    [InlineData("{\"steps\":[{\"number\":\"1\"}]}", "steps[0].number: ")]
    [InlineData("{\"steps\":[{\"number\":NaN}]}", "line 1, byte 21")]
    [InlineData("{\"steps\":[{\"number\":null}]}", "steps[0].number: ")]
    [InlineData("{\"steps\":[{\"ttl\":1e999}]}", "steps[0].ttl: ")]
    [InlineData("{\"steps\":[{\"ttl\":0}]}", "steps[0].ttl: ttl must be a number")]
    [InlineData("{\"steps\":[{\"ttl\":\"1\"}]}", "steps[0].ttl: ")]
    [InlineData("{\"steps\":[{\"ttl\":[]}]}", "steps[0].ttl: ")]
    [InlineData("{\"steps\":[{\"flag\":1}]}", "steps[0].flag: ")]
    [InlineData("{\"steps\":[{\"flag\":null}]}", "steps[0].flag: ")]
    [InlineData("{\"steps\":[{\"flag\":True}]}", "line 1, byte 19")]
    public void An_error_names_the_path_and_no_type(string body, string what)
    {
        (List<Step>? steps, ApiProblem? error) = Read(Encoding.UTF8.GetBytes(body));
        Assert.Null(steps);
        Assert.Equal(400, error!.Status);
        Assert.Contains(what, error.Detail, StringComparison.Ordinal);
        Assert.DoesNotMatch("(?i)System|Diststore|type|options|Path:", error.Detail);
    }

    [Fact]
    public void Invalid_UTF8_is_refused()
    {
        (_, ApiProblem? error) = Read(Encoding.Latin1.GetBytes("{\"steps\":[{\"key\":\"\u00ff\"}]}"));
        Assert.Equal(400, error!.Status);
        Assert.Contains("steps[0].key", error.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public void Long_strings_and_names_are_refused_with_a_short_message()
    {
        string text = new('x', 1 << 20);
        Assert.Equal(
            "steps[0].key: the string is longer than 8192 bytes of UTF-8",
            Read(Encoding.UTF8.GetBytes($"{{\"steps\":[{{\"key\":\"{text}\"}}]}}")).Error!.Detail
        );
        Assert.StartsWith(
            "the body: unknown member",
            Read(Encoding.UTF8.GetBytes($"{{\"{text}\":1}}")).Error!.Detail,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("{\"operations\":[{\"put\":\"k\",\"value\":\"QUFBQUFBQQ==\"}]}")]
    [InlineData("{\"conditions\":[{\"key\":\"k\",\"value\":\"QUFBQUFBQQ==\"}]}")]
    public void Values_of_a_transaction_have_a_limit(string json)
    {
        byte[] body = Encoding.UTF8.GetBytes(json);
        Assert.Null(TransactionBody.Read(body, MaxValueBytes + 1, out _));
        Assert.Equal(413, TransactionBody.Read(body, MaxValueBytes, out _)!.Status);
    }

    [Fact]
    public void A_valid_body_is_read()
    {
        const string Body =
            " {\"st\\u0065ps\" : [ {}, {\"key\":\"a\\/\\ud83d\\ude00\",\"value\":\"Pz8\\/\",\"number\":-9223372036854775808,"
            + "\"flag\":true}, {\"value\":\"\"} ]}\r\n\t";
        (List<Step>? steps, ApiProblem? error) = Read(Encoding.UTF8.GetBytes(Body));
        Assert.Null(error);
        Assert.Equal(
            [
                new Step(null, null, 0, false),
                new Step("a/😀", "Pz8/", long.MinValue, true),
                new Step(null, "", 0, false),
            ],
            steps!
        );
    }

    [Fact, Trait("Category", "long")]
    public void Random_bodies_are_refused_or_read_as_JsonDocument_reads_them()
    {
        int read = 0;
        Gen.Frequency(
                (1, Right),
                (1, Pieces),
                (3, Gen.Select(Right, Edit.Some, static (body, edits) => Edit.All(body, edits)))
            )
            .Sample(
                body =>
                {
                    (List<Step>? steps, ApiProblem? error) = Read(body);
                    Assert.True(steps is null != error is null);
                    if (steps is not null)
                    {
                        Interlocked.Increment(ref read);
                        using JsonDocument document = JsonDocument.Parse(body, Strict);
                        Assert.Equal(Oracle(document.RootElement), steps);
                    }
                },
                iter: LongRun.Inputs(Inputs),
                threads: 1,
                print: static body => $"\n{Encoding.Latin1.GetString(body)}\nor {Convert.ToHexString(body)}\n"
            );
        Assert.InRange(read, LongRun.Inputs(Inputs) / 20, LongRun.Inputs(Inputs));
    }

    private static (List<Step>? Steps, ApiProblem? Error) Read(byte[] body) =>
        JsonBody.TryParse(body, out StepsBody? read, out ApiProblem? error)
            ? (
                [
                    .. read.Steps.Select(static step => new Step(
                        step.Key,
                        step.Value is null ? null : Convert.ToBase64String(step.Value),
                        step.Number ?? 0,
                        step.Flag ?? false,
                        step.Ttl
                    )),
                ],
                null
            )
            : (null, error);

    private static List<Step> Oracle(JsonElement root) =>
        root.TryGetProperty("steps", out JsonElement steps)
            ?
            [
                .. steps
                    .EnumerateArray()
                    .Select(static step => new Step(
                        step.TryGetProperty("key", out JsonElement key) ? key.GetString() : null,
                        step.TryGetProperty("value", out JsonElement value)
                            ? Convert.ToBase64String(value.GetBytesFromBase64())
                            : null,
                        step.TryGetProperty("number", out JsonElement number) ? number.GetInt64() : 0,
                        step.TryGetProperty("flag", out JsonElement flag) && flag.GetBoolean(),
                        step.TryGetProperty("ttl", out JsonElement ttl) ? ReadTimeToLive(ttl) : null
                    )),
            ]
            : [];

    private static TimeSpan ReadTimeToLive(JsonElement ttl) =>
        ttl.ValueKind == JsonValueKind.String
            ? Timeout.InfiniteTimeSpan
            : TimeSpan.FromTicks((long)(ttl.GetDecimal() * TimeSpan.TicksPerSecond));

    private sealed record Step(string? Key, string? Value, long Number, bool Flag, TimeSpan? Ttl = null);

    private sealed class StepsBody
    {
        public StepArray Steps { get; init; } = [];
    }

    private sealed class StepBody
    {
        public string? Key { get; init; }

        public byte[]? Value { get; init; }

        public long? Number { get; init; }

        public bool? Flag { get; init; }

        public TimeSpan? Ttl { get; init; }
    }

    private sealed class StepArray() : BoundedArray<StepBody>(MaxSteps)
    {
        protected override string? Problem(StepBody item) => null;
    }
}
