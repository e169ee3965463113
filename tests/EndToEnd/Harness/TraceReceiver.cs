using System.Collections.Concurrent;
using System.Net;
using Diststore.Tests.Common;
using Google.Protobuf;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A span as it was received.</summary>
/// <param name="Trace">The id of the trace, in hexadecimal digits.</param>
/// <param name="Id">Its id.</param>
/// <param name="Parent">The id of its parent; empty for none.</param>
/// <param name="Name">Its name.</param>
/// <param name="Process">The node or gateway that sent it.</param>
/// <param name="Node">The attribute <c>diststore.node</c>; empty if it is missing.</param>
/// <param name="Start">When it began, since 1970.</param>
/// <param name="End">When it ended, since 1970.</param>
internal sealed record Span(
    string Trace,
    string Id,
    string Parent,
    string Name,
    string Process,
    string Node,
    TimeSpan Start,
    TimeSpan End
);

/// <summary>Receives traces and logs by OTLP over HTTP, in the binary format of Protocol Buffers.</summary>
internal sealed class TraceReceiver : IAsyncDisposable
{
    private readonly HttpListener _listener = new();
    private readonly ConcurrentQueue<Span> _spans = [];
    private readonly ConcurrentQueue<(string Process, string Message)> _logs = [];
    private readonly ConcurrentQueue<string> _bodies = [];
    private readonly Task _serving;

    public TraceReceiver()
    {
        Url = $"http://127.0.0.1:{Ports.Free(1, [IPAddress.Loopback])[0]}";
        _listener.Prefixes.Add(Url + "/");
        _listener.Start();
        _serving = ServeAsync();
    }

    /// <summary>The address for <c>OTEL_EXPORTER_OTLP_ENDPOINT</c>.</summary>
    public string Url { get; }

    /// <summary>All spans that have arrived.</summary>
    public Span[] Spans => [.. _spans];

    /// <summary>All log messages that have arrived, with the node or gateway that sent them.</summary>
    public (string Process, string Message)[] Logs => [.. _logs];

    /// <summary>Returns whether a text is anywhere in the traces, logs and metrics that have arrived.</summary>
    public bool Contains(string text) => _bodies.Any(body => body.Contains(text, StringComparison.Ordinal));

    public async ValueTask DisposeAsync()
    {
        _listener.Stop();
        await _serving;
        _listener.Close();
    }

    private async Task ServeAsync()
    {
        while (await AcceptAsync() is { } context)
        {
            try
            {
                await ServeAsync(context);
            }
            catch (Exception e) when (e is HttpListenerException or IOException or ObjectDisposedException)
            {
                // The process was killed while it sent this request, or the test has ended.
            }
        }
    }

    private async Task ServeAsync(HttpListenerContext context)
    {
        using var body = new MemoryStream();
        await context.Request.InputStream.CopyToAsync(body);
        _bodies.Enqueue(Text(body.ToArray()));
        if (context.Request.Url!.AbsolutePath == "/v1/traces")
        {
            Read(body.ToArray());
        }
        else if (context.Request.Url.AbsolutePath == "/v1/logs")
        {
            ReadLogs(body.ToArray());
        }

        context.Response.ContentType = "application/x-protobuf";
        context.Response.Close();
    }

    private async Task<HttpListenerContext?> AcceptAsync()
    {
        try
        {
            return await _listener.GetContextAsync();
        }
        catch (Exception e) when (e is HttpListenerException or ObjectDisposedException)
        {
            return null; // the test has ended
        }
    }

    // The numbers are those of the fields in opentelemetry/proto/trace/v1/trace.proto.
    private void Read(byte[] request)
    {
        foreach (byte[] resourceSpans in Fields(request, 1))
        {
            string process = Attribute(Fields(resourceSpans, 1).Single(), 1, "service.instance.id");
            foreach (byte[] span in Fields(resourceSpans, 2).SelectMany(static scope => Fields(scope, 2)))
            {
                string name = Text(Fields(span, 5).Single());
                _spans.Enqueue(
                    new Span(
                        Hex(span, 1),
                        Hex(span, 2),
                        Hex(span, 4),
                        name,
                        process,
                        Attribute(span, 9, "diststore.node"),
                        Time(span, 7),
                        Time(span, 8)
                    )
                );
            }
        }
    }

    // As in opentelemetry/proto/logs/v1/logs.proto. The body is an AnyValue, whose field 1 is a string.
    private void ReadLogs(byte[] request)
    {
        foreach (byte[] resourceLogs in Fields(request, 1))
        {
            string process = Attribute(Fields(resourceLogs, 1).Single(), 1, "service.instance.id");
            foreach (byte[] record in Fields(resourceLogs, 2).SelectMany(static scope => Fields(scope, 2)))
            {
                _logs.Enqueue((process, Text(Fields(Fields(record, 5).Single(), 1).Single())));
            }
        }
    }

    private static string Hex(byte[] message, int field) =>
        Convert.ToHexStringLower(Fields(message, field).SingleOrDefault() ?? []);

    private static TimeSpan Time(byte[] message, int field) =>
        TimeSpan.FromTicks(
            Fields(message, field, static input => input.ReadSFixed64()).Single() / TimeSpan.NanosecondsPerTick
        );

    private static string Text(byte[] bytes) => System.Text.Encoding.UTF8.GetString(bytes);

    // A KeyValue has the key in field 1 and an AnyValue in field 2, whose field 1 is a string.
    private static string Attribute(byte[] message, int field, string name) =>
        Fields(message, field)
            .Where(pair => Text(Fields(pair, 1).Single()) == name)
            .Select(static pair => Text(Fields(Fields(pair, 2).Single(), 1).Single()))
            .SingleOrDefault()
        ?? "";

    private static List<byte[]> Fields(byte[] message, int field) =>
        Fields(message, field, static input => input.ReadBytes().ToByteArray());

    private static List<T> Fields<T>(byte[] message, int field, Func<CodedInputStream, T> read)
    {
        var found = new List<T>();
        var input = new CodedInputStream(message);
        while (input.ReadTag() is not 0 and var tag)
        {
            if (WireFormat.GetTagFieldNumber(tag) == field)
            {
                found.Add(read(input));
            }
            else
            {
                input.SkipLastField();
            }
        }

        return found;
    }
}
