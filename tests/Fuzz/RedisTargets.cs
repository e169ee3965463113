using System.Text;
using System.Text.RegularExpressions;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Redis.Scripts;
using Diststore.RedisApi;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using KeraLua;

namespace Diststore.Fuzz;

/// <summary>The reader of the Redis protocol, and the commands behind it.</summary>
internal static class RedisTargets
{
    private const int MaxValueBytes = 256;

    private static readonly CommandEngine Engine = new(pageBytes: 64);

    /// <summary>
    /// The bytes of a connection. They give the same commands however they are split, and no command throws.
    /// </summary>
    public static bool ParseCommands(byte[] input)
    {
        List<RespRequest> whole = Read([input]),
            pieces = Read(input.Chunk(3));
        Assert.Equal(whole.Select(Describe), pieces.Select(Describe));
        KeySpace space = NewKeySpace();
        foreach (RespRequest request in whole.Where(static request => request.Error is null))
        {
            Evaluate(request.Arguments, space);
        }

        return whole.Count > 0 && whole.All(static request => request.Error is null);
    }

    /// <summary>The input of <c>cjson.decode</c>.</summary>
    public static bool ParseScriptJson(byte[] input) =>
        RoundTrip("cjson.encode_invalid_numbers(true) local decode, encode = cjson.decode, cjson.encode", input);

    /// <summary>The input of <c>cmsgpack.unpack</c>.</summary>
    public static bool ParseScriptMessagePack(byte[] input) =>
        RoundTrip("local decode, encode = cmsgpack.unpack, cmsgpack.pack", input);

    /// <summary>
    /// The source of a script. The declarations of <c>arg</c> are the only change, and the compiler accepts the result
    /// exactly if it accepts the source. In a string or a comment, the same bytes get no declaration.
    /// </summary>
    public static bool ParseScriptSource(byte[] input)
    {
        input = LuaLiterals.Rewrite(input);
        string source = Encoding.Latin1.GetString(input);
        string declared = DeclareArg(source);
        Assert.Equal(WithoutDeclarations(source), WithoutDeclarations(declared));

        string level = new('=', source.Count(static character => character == '=') + 1);
        string escaped = source.Replace("\\", "\\\\").Replace("'", "\\'").ReplaceLineEndings("\\\n");
        string[] quotations = [$"[{level}[{source}]{level}]", $"--[{level}[{source}]{level}]\n", $"'{escaped}'"];
        foreach (string quotation in quotations)
        {
            Assert.Equal(
                $"function f(...){ImplicitArg.AsTable} return {quotation} .. arg end",
                DeclareArg($"function f(...) return {quotation} .. arg end")
            );
        }

        byte[] marked = OperatorMarks.Insert(Encoding.Latin1.GetBytes(declared));
        using var lua = new Lua(openLibs: false);
        bool isValid = lua.LoadBuffer(input, "source", mode: "t") == LuaStatus.OK;
        bool staysValid = lua.LoadBuffer(marked, "source", mode: "t") == LuaStatus.OK;

        // The declaration is one more local variable. It and the marks add levels of nesting.
        bool isAtLimit = isValid && !staysValid && Regex.IsMatch(lua.ToString(-1), "too many|overflow");
        Assert.True(isValid == staysValid || isAtLimit, declared);
        return isValid;
    }

    private static string DeclareArg(string source) =>
        Encoding.Latin1.GetString(ImplicitArg.Declare(Encoding.Latin1.GetBytes(source)));

    private static string WithoutDeclarations(string source) =>
        source.Replace(ImplicitArg.AsTable, "").Replace(ImplicitArg.AsNil, "");

    // Decoding fails only with an error that a script can catch. What is decoded can be encoded, and decoded again.
    private static bool RoundTrip(string functions, byte[] input)
    {
        string script = $"""
            {functions}
            local is_valid, value = pcall(decode, ARGV[1])
            if not is_valid then return 0 end
            decode(encode(value))
            return 1
            """;
        byte[][] arguments = ["EVAL"u8.ToArray(), Encoding.UTF8.GetBytes(script), "0"u8.ToArray(), input];
        var spec = (DataCommandSpec)DataCommands.Table.Find(arguments)!;
        ClientCommand command = spec.ToCommand(arguments, keys: [], protocol: 2, new KeyScope(0, KeyRights.All));
        string reply = Encoding.Latin1.GetString(Engine.Run(command, NewKeySpace()).Reply!);

        // As in Redis, cmsgpack.pack turns a deeply nested table into nil, even if it is a key.
        Assert.Matches("^:[01]|^-ERR table index is nil|was stopped and has changed nothing", reply);
        return reply == ":1\r\n";
    }

    private static KeySpace NewKeySpace() =>
        new([], DateTimeOffset.UnixEpoch.AddYears(50), AwakeTime.Clock, seed: 0)
        {
            Store = new MemoryStore(Guid.Empty, TimeProvider.System).OpenSnapshot(),
        };

    // Scripts are left out, because an endless one would take its whole time limit.
    private static void Evaluate(byte[][] arguments, KeySpace space)
    {
        var spec = DataCommands.Table.Find(arguments) as DataCommandSpec;
        if (spec?.Evaluate is null || !spec.MatchesArity(arguments.Length))
        {
            return;
        }

        Array.ForEach(arguments, CheckAsKey);
        if (spec.FindKeys(arguments, database: 0, KeyRights.All, out string[] keys) is null)
        {
            space.BeginCommand(MaxValueBytes);
            KeyScope? scope = spec.Has(CommandFlags.Scans) ? new KeyScope(0, KeyRights.All) : null;
            byte[] reply = Engine.Run(spec.ToCommand(arguments, keys, protocol: 2, scope), space).Reply!;
            Assert.False(reply.AsSpan().StartsWith("-ERR internal error"u8), Encoding.Latin1.GetString(reply));
        }
    }

    private static void CheckAsKey(byte[] key)
    {
        if (Databases.ToStored(database: 0, key) is { } stored)
        {
            Assert.Null(KeyRules.FindError(stored));
            Assert.Equal(key, Databases.FromStored(database: 0, stored));
        }

        _ = Glob.Matches(key.AsSpan(0, Math.Min(key.Length, Glob.MaxBytes)), "a[b]c"u8);
    }

    private static string Describe(RespRequest request) =>
        request.Error ?? string.Join(' ', request.Arguments.Select(Convert.ToHexString));

    private static List<RespRequest> Read(IEnumerable<byte[]> pieces)
    {
        var reader = new RespReader(MaxValueBytes, static _ => true) { IsAuthenticated = true };
        var requests = new List<RespRequest>();
        foreach (byte[] piece in pieces)
        {
            for (ReadOnlySpan<byte> rest = piece; reader.Read(ref rest) is { } request; )
            {
                requests.Add(request);
                if (request is { Error: not null, ClosesIfRefused: true })
                {
                    return requests;
                }
            }
        }

        return requests;
    }
}
