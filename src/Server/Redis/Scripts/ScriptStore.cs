using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Scripts;

/// <summary>
/// The scripts of the cluster. Each is a key that is named by its digest, so every node knows it, and reads its copy.
/// Thread-safe.
/// </summary>
internal sealed class ScriptStore(Backend backend)
{
    /// <summary>The prefix of the keys. No database has them.</summary>
    public const string Prefix = Databases.Reserved + "scripts/";

    // A script of EVAL expires, because some programs make a new one for each call.
    private static readonly byte[][] Expiry = ["EX"u8.ToArray(), "3600"u8.ToArray(), "NX"u8.ToArray()];

    /// <summary>Returns the name of a script: its SHA-1 in hex.</summary>
    [SuppressMessage("Security", "CA5350", Justification = "The protocol prescribes it.")]
    public static string DigestOf(byte[] source) => Convert.ToHexStringLower(SHA1.HashData(source));

    /// <summary>Returns the script with a digest, or the error.</summary>
    public async ValueTask<(byte[]? Source, string? Error)> FindAsync(byte[] digest, long began)
    {
        string name = NameOf(digest);
        if (name.Length != 2 * SHA1.HashSizeInBytes || !name.All(char.IsAsciiHexDigit))
        {
            return (null, Errors.NoScript);
        }

        // The copy of a miss may be older than a SCRIPT LOAD at another node.
        ReadResult read = await backend.GetAsync(Prefix + name, isStrong: false, began);
        read = read.Entry?.Value is null ? await backend.GetAsync(Prefix + name, isStrong: true, began) : read;
        return !MultiGetResult.IsKnown(read) ? (null, Errors.NothingDone(read.Detail))
            : read.Entry?.Value is { Length: <= LuaSandbox.MaxSourceBytes } source && DigestOf(source) == name
                ? (source, null)
            : (null, Errors.NoScript);
    }

    /// <summary>Stores a script that compiles, unless it is stored. Returns the error, or null.</summary>
    /// <param name="source">The script.</param>
    /// <param name="expires">Whether it came with EVAL, and not with SCRIPT LOAD.</param>
    /// <param name="began">The timestamp at which the client's command began.</param>
    public async ValueTask<string?> AddAsync(byte[] source, bool expires, long began)
    {
        string key = Prefix + DigestOf(source);
        if (
            (await backend.GetAsync(key, isStrong: !expires, began)).Entry is { Value: { } stored } entry
            && (expires || (entry.ExpiresAt is null && stored.AsSpan().SequenceEqual(source)))
        )
        {
            return null;
        }

        if (await backend.ScriptRunner.CompileAsync(source, began) is { } error)
        {
            return error;
        }

        var set = new Command(["SET"u8.ToArray(), [], source, .. expires ? Expiry : []], [key]);
        RunOutcome outcome = await backend.Runs.SendAsync([set], mayWrite: true, began: began);
        return outcome.Error ?? Errors.TextOf(outcome.Result!.Replies[0]);
    }

    /// <summary>Executes SCRIPT LOAD and SCRIPT EXISTS. Writes the reply, or returns the error.</summary>
    public async Task<string?> ExecuteAsync(byte[][] arguments, RespWriter reply)
    {
        long began = backend.Time.GetTimestamp();
        switch (Call.Option(arguments[1]), arguments.Length)
        {
            case ("LOAD", 3):
                if (await AddAsync(arguments[2], expires: false, began) is { } error)
                {
                    return error;
                }

                reply.Bulk(DigestOf(arguments[2]));
                return null;
            case ("EXISTS", > 2 and <= 2 + Pipeline.MaxCommandsAtOnce):
                string?[] errors = await Task.WhenAll(
                    arguments[2..].Select(async digest => (await FindAsync(digest, began)).Error)
                );
                if (Array.Find(errors, static error => error is not (null or Errors.NoScript)) is { } failure)
                {
                    return failure;
                }

                reply.Array(errors.Length);
                Array.ForEach(errors, error => reply.Integer(error is null));
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    /// <summary>
    /// Returns a command or a transaction with EVAL in the place of EVALSHA, and stores the scripts of EVAL.
    /// </summary>
    public ValueTask<Command> ResolveAsync(Command command, long began) => ResolveAsync(command, began, found: []);

    private static string NameOf(byte[] digest) => Errors.ToShortText(digest).ToLowerInvariant();

    // Each digest is looked up once. Otherwise one transaction could read and hash a script 29,000 times.
    private async ValueTask<Command> ResolveAsync(
        Command command,
        long began,
        Dictionary<string, (byte[]?, string?)> found
    )
    {
        if (command.Parts is { } parts)
        {
            var resolved = new List<Command>(parts.Length);
            foreach (Command part in parts)
            {
                resolved.Add(await ResolveAsync(part, began, found));
            }

            return command with
            {
                Parts = [.. resolved],
            };
        }

        switch (CommandTable.Find(command.Arguments[0])?.Name)
        {
            case "eval":
                // The script runs even if it cannot be stored: a full store must not keep a lock. EVALSHA then tells
                // the client.
                _ = await AddAsync(command.Arguments[1], expires: true, began);
                found.Remove(DigestOf(command.Arguments[1])); // it may have been missing
                return command;
            case "evalsha":
                string name = NameOf(command.Arguments[1]);
                (byte[]? source, string? error) = found.TryGetValue(name, out (byte[]?, string?) known)
                    ? known
                    : found[name] = await FindAsync(command.Arguments[1], began);
                return source is null
                    ? InternalCommands.Literal(RespWriter.ErrorOf(error!))
                    : command with
                    {
                        Arguments = ["EVAL"u8.ToArray(), source, .. command.Arguments.AsSpan(2)],
                    };
            default:
                return command;
        }
    }
}
