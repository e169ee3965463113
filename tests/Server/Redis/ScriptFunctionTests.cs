using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Scripts;
using Diststore.Tests.Common;
using KeraLua;

namespace Diststore.Server.Tests.Redis;

/// <summary>No function that a script can reach runs for long, whatever its arguments are.</summary>
public sealed class ScriptFunctionTests
{
    // Before you add a function, read its source: sandbox.lua says which work the limits cover.
    private const string Reviewed = """
        assert error ipairs next pairs pcall rawequal rawget select tonumber tostring type unpack
        math.abs math.acos math.asin math.atan math.ceil math.cos math.deg math.exp math.floor math.fmod math.log
        math.log10 math.max math.min math.modf math.pow math.rad math.random math.sin math.sqrt math.tan
        redis.call redis.error_reply redis.log redis.pcall redis.replicate_commands redis.set_repl redis.sha1hex
        redis.status_reply
        string.byte string.char string.find string.format string.gmatch string.gsub string.len string.lower
        string.match string.rep string.reverse string.sub string.upper
        table.concat table.getn table.insert table.remove table.sort
        __add __div __idiv __mod __mul __pow __sub __unm
        """;

    // Gets the sandbox. Returns the names of all functions that are in a script's globals or in the strings' metatable.
    private const string Walk = """
        local run = load(...)(nil, function() return false end, nil)
        local names, seen = {}, {}
        local function walk(value, name)
          if type(value) == 'function' then names[#names + 1] = name end
          if type(value) ~= 'table' or seen[value] then return end
          seen[value] = true
          for key, inner in pairs(value) do walk(inner, (name and name .. '.' or '') .. key) end
          local fallback = (getmetatable(value) or {}).__index
          if type(fallback) == 'table' then walk(fallback, name) end
        end
        run('KEYS.globals = _ENV', '', setmetatable({}, { __newindex = function(_, _, found) walk(found) end }), {})
        debug.sethook()
        walk(getmetatable(''))
        return table.concat(names, ' ')
        """;

    private const string Values = """
        local zeros, number = ('\0'):rep(1e3):rep(3e3), (' '):rep(1e3):rep(3e3) .. '1'
        local function many(value) local t = {} for i = 1, 3e4 do t[i] = value end return t end
        local function holes() local t = {} for i = 60, 0, -1 do t[1 << i] = 1 end return t end
        """;

    private static readonly string[] Arguments =
    [
        "unpack(many(zeros))",
        "unpack(many(number))",
        "('%d'):rep(3e4), unpack(many(number))",
        "many(zeros), math.max",
        "many(zeros)",
        "zeros, zeros .. 'x', number",
        "number, ' *x'",
        "'', 1 << 62, 1 << 62",
        "{}, 1, 1 << 62, 1",
        "holes(), 1, 1",
    ];

    private static readonly string[] Operators =
    [
        "x + x",
        "x / x",
        "x // x",
        "x % x",
        "x * x",
        "x ^ x",
        "x - x",
        "-x",
        "x < x",
        "x == zeros",
        "({})[x]",
    ];

    [Fact]
    public void Each_function_that_a_script_can_reach_is_reviewed() =>
        Assert.Equal(Reviewed.Split().Order(), FindFunctions().Order());

    [Fact, Trait("Category", "long")]
    public async Task Each_function_ends_with_hostile_arguments()
    {
        IEnumerable<string> calls = FindFunctions()
            .Where(static name => !name.StartsWith("__", StringComparison.Ordinal))
            .SelectMany(static name => Arguments.Select(arguments => $"{name}({arguments})"));
        IEnumerable<string> loops = Operators.Select(static one =>
            $"local x = number while true do local y = {one} end"
        );

        foreach (string code in calls.Concat(loops))
        {
            string reply = await RunAsync($"{Values} {code}");
            Assert.DoesNotContain("Error compiling", reply, StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData("return #math.max(unpack(many(zeros)))")]
    [InlineData("return #math.min(unpack(many(zeros)))")]
    [InlineData("return #string.char(unpack(many(number)))")]
    [InlineData("return #('%d'):rep(3e4):format(unpack(many(number)))")]
    public Task A_function_does_not_read_one_long_string_many_times(string code) =>
        ReturnsAsync($"{Values} {code}", "the arguments of a function come to more than 16 MiB");

    // These keys collide only when the table grows. That is a single instruction, and it is quadratic.
    [Fact]
    public Task A_table_does_not_grow_to_a_size_at_which_colliding_keys_take_long() =>
        ReturnsAsync(
            "local t = {} for i = 1, (1 << 17) + 1 do t[i * ((1 << 18) - 1)] = 1 end",
            "a table has more than 32768 keys"
        );

    // The table is nearly full, so it is rebuilt for every few elements that move. No other check comes in between.
    [Fact]
    public async Task A_function_that_rebuilds_a_table_again_and_again_is_stopped()
    {
        const string Script = """
            local t = {}
            for i = 19, 0, -1 do t[1 << i] = 1 end
            t[5], t[9] = 1, 1
            for i = 1, 32766 - 17 do t[16 * i + 1 + i * i % 13] = 1 end
            table.insert(t, 1, 1)
            """;

        Assert.Contains("runs for more than 200 ms", await RunAsync(Script), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("return #('x'):rep(3 << 20)", ":3145728")] // as large as the places for 131,072 keys
    [InlineData("local t = {} for i = 1, 4e4 do t[i] = i end return #t", ":40000")]
    [InlineData("return (('a b'):gsub('%a', {a = 1}))", "$3\r\n1 b")]
    [InlineData("return math.floor({})", "-ERR user_script:1: bad argument #1 to 'floor'")]
    [InlineData("return ('x'):rep(200):find('^%bx%%%*%bx%%%*y')", "this pattern could take too long")]
    public Task A_script_returns(string script, string expected) => ReturnsAsync(script, expected);

    // A busy machine may reach the time first.
    private static Task ReturnsAsync(string script, string expected)
    {
        string reply = "";
        return Eventually.TrueAsync(
            async () =>
            {
                reply = await RunAsync(script);
                return reply.Contains(expected, StringComparison.Ordinal);
            },
            () => reply
        );
    }

    private static string[] FindFunctions()
    {
        using var sandbox = new StreamReader(typeof(LuaSandbox).Assembly.GetManifestResourceStream("sandbox.lua")!);
        using var lua = new Lua();
        lua.LoadString(Walk);
        lua.PushString(sandbox.ReadToEnd());
        Assert.True(lua.PCall(1, 1, 0) == LuaStatus.OK, lua.ToString(-1));
        return lua.ToString(-1).Split();
    }

    private static async Task<string> RunAsync(string script)
    {
        var command = new Command(["EVAL"u8.ToArray(), Encoding.UTF8.GetBytes(script), "0"u8.ToArray()], []);
        Task<byte[]> run = LuaThreads.RunAsync(lua =>
        {
            lua.StartClock();
            return CommandEvaluator.Evaluate(command, new KeySpace([], default, Command.MaxBytes), lua);
        });
        await ((Task)run).WaitAsync(Eventually.Timeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.True(run.IsCompleted, $"this script does not end: {script}");
        return Encoding.Latin1.GetString(await run);
    }
}
