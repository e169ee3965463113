using System.Buffers;
using System.CommandLine;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Stores a value from the command line, a file or standard input.</summary>
internal sealed class PutCommand : ClusterCommand
{
    // The server's setting Limits:MaxValueBytes cannot be higher than this.
    private const int MaxValueBytes = 64 * 1024 * 1024;

    private readonly Argument<string> _key = EntryOptions.Key();
    private readonly DatabaseOption _database = new();
    private readonly Argument<string?> _value = new("value")
    {
        Description =
            "The value as text. Put -- before one that begins with a dash. Default: --file or standard input.",
        HelpName = "VALUE",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<string?> _file = new("--file", "-f")
    {
        Description = "Read the value from a file, or from standard input if it is -.",
        HelpName = "FILE",
    };

    private readonly Option<string?> _type = new("--content-type")
    {
        Description =
            $"The media type. A key that is JSON stays so. Else the default is {MediaTypes.Text} for VALUE, and otherwise {MediaTypes.Bytes}.",
        HelpName = "TYPE",
    };

    private readonly Option<string?> _ttl = EntryOptions.TimeToLive("Delete the key after this time");
    private readonly Option<bool> _ifAbsent = new("--if-absent")
    {
        Description = "Write only if the key does not exist. Otherwise exit code 1.",
    };
    private readonly Option<string?> _ifVersion = EntryOptions.IfVersion();

    public PutCommand(SharedOptions shared)
        : base(
            "put",
            "Store a value, wait until it is on disk, and print its version.",
            shared,
            "diststore put greeting hello",
            "diststore put images/logo.png --file logo.png --content-type image/png",
            "date | diststore put started --ttl 1h",
            "diststore put lock me --if-absent --ttl 30"
        )
    {
        AddParameters(_key, _value, _file, _type, _ttl, _ifAbsent, _ifVersion, _database);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string key = _database.ToStored(parsed, parsed.GetRequiredValue(_key));
        string? value = parsed.GetValue(_value);
        string? file = parsed.GetValue(_file);
        if (value is not null && file is not null)
        {
            throw new UsageException("VALUE and --file cannot be combined");
        }

        var options = new PutOptions
        {
            ContentType = parsed.GetValue(_type) ?? (value is null ? MediaTypes.Bytes : MediaTypes.Text),
            Expiry = parsed.GetValue(_ttl) is { } ttl ? Expiry.After(Durations.Parse(ttl)) : Expiry.Never,
            Condition = WriteConditions.Of(parsed.GetValue(_ifAbsent), parsed.GetValue(_ifVersion)),
        };
        byte[] bytes = value is null ? await ReadAllAsync(file, cancellationToken) : Encoding.UTF8.GetBytes(value);

        // If the key became text, a live configuration would silently lose its members.
        if (parsed.GetValue(_type) is null && !parsed.GetValue(_ifAbsent))
        {
            if (await ReadTypeAsync(client, key, cancellationToken) is { } type && MediaTypes.IsJson(type))
            {
                string name = $"the key is {type}, which only --content-type changes, and the value";
                bytes = Encoding.UTF8.GetBytes(ConfigurationValues.ReadJson(name, bytes));
                options = options with { ContentType = type };
            }
        }

        return await PrintWriteAsync(parsed, key, await client.PutAsync(key, bytes, options, cancellationToken));
    }

    // GetInfoAsync would not do, because the reply to a HEAD lacks the reason why the cluster is unavailable. An
    // error names the operation that the user has asked for.
    private static async Task<string?> ReadTypeAsync(
        DiststoreClient client,
        string key,
        CancellationToken cancellationToken
    )
    {
        try
        {
            ReadOptions options = ReadOptions.Strong with { NoStore = true };
            DiststoreEntry? entry = await client.Reads.GetAsync(
                EntryReads.KeyPath,
                key,
                options,
                cancellationToken,
                operation: "put"
            );
            return entry?.ContentType;
        }
        catch (DiststoreException exception) when (exception.Problem == DiststoreProblem.PagedKey)
        {
            return null; // a large Redis collection, which the put replaces
        }
    }

    // Reads the whole value first. A slow input then does not use up the timeout, and the write can be retried.
    private async Task<byte[]> ReadAllAsync(string? file, CancellationToken cancellationToken)
    {
        await using Stream from = await FileNames.OpenInputAsync(Terminal, file, "the value", cancellationToken);
        const int BufferBytes = 64 * 1024;
        var buffer = new ArrayBufferWriter<byte>();
        while (true)
        {
            int count = await from.ReadAsync(buffer.GetMemory(BufferBytes), cancellationToken);
            if (count == 0)
            {
                return [.. buffer.WrittenSpan];
            }

            buffer.Advance(count);
            if (buffer.WrittenCount > MaxValueBytes)
            {
                throw new UsageException($"a value can have at most {MaxValueBytes} bytes");
            }
        }
    }
}
