using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.RegularExpressions;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands;
using Diststore.Redis.Scripts;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using KeraLua;

namespace Diststore.Redis.Tests;

/// <summary>The libraries behave as in Redis, and no function runs for long, whatever its arguments are.</summary>
public sealed class ScriptFunctionTests
{
    // Before you add a function of C, read its source: sandbox.lua says which work the limits cover.
    private const string ReviewedNatives = "assert error getmetatable next pairs rawequal select type";

    // Runs after the sandbox's files. Returns the names of a script's functions, with "=" before those of C.
    private const string Walk = """
        debug.sethook()
        function translate(source) return source end
        local names, seen = {}, {}
        local function walk(value, name)
          if type(value) == 'function' then
            names[#names + 1] = (debug.getinfo(value).what == 'C' and '=' or '') .. name
          end
          if type(value) ~= 'table' or seen[value] then return end
          seen[value] = true
          for key, inner in next, value do walk(inner, (name and name .. '.' or '') .. key) end
          local fallback = (debug.getmetatable(value) or {}).__index
          if type(fallback) == 'table' then walk(fallback, name) end
        end
        walk(select(3, compile('return _ENV'))())
        walk(debug.getmetatable(''))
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
        "('%q%99.99f'):rep(1e4), unpack(many(zeros))",
        "number, 16",
        "many(zeros), math.max",
        "many(zeros)",
        "zeros, zeros .. 'x', number",
        "number, ' *x'",
        "'', 1 << 62, 1 << 62",
        "{}, 1, 1 << 62, 1",
        "holes(), 1, 1",
    ];

    private static readonly string[] Operators = ["x + x", "x % x", "-x", "x < x", "x == zeros", "({})[x]"];

    private readonly CommandEngine _evaluator = new();

    [Theory]
    [InlineData("math.max('3', 2.5), math.min('10', '9'), math.mod(7, 3), math.pow(2, 10)", "3 9 1 1024")]
    [InlineData("'9223372036854775807' + 1, '10' / 2, -'2', tonumber('5.0')", "9.2233720368548e+18 5 -2 5")]
    [InlineData("tonumber('inf'), tonumber('-inf'), tonumber('z', 36), tonumber('x')", "inf -inf 35 nil")]
    [InlineData("('hello'):sub(1.5, 3.7), ('a'):rep(2.5), table.maxn({[10] = 1})", "hel aa 10")]
    [InlineData("('%d%% %5.2f %s'):format(7 / 2, 1.5, 10 / 2), table.concat({4 / 2, 'x'})", "3%  1.50 5 2x")]
    [InlineData("('a'):rep(60):gsub('^', 'x:y:', 1):sub(1, 5):match('([^:]+):([^:]+):([^:]+)')", "x y a")]
    [InlineData("('id 0a1b2c3d-11'):find('(' .. ('%x'):rep(8) .. ')%-()%d+$')", "4 14 0a1b2c3d 13")]
    [InlineData("('f(a(b)) aa'):match('(%b()).-%f[%a](.)%2')", "(a(b)) a")]
    [InlineData("('abc'):gsub('', '-')", "-a-b-c- 4")]
    [InlineData("(('a b'):gsub('%a', {a = 1})), ('ab'):gsub('%w', '%0%1%%', 1)", "1 b aa%b 1")]
    [InlineData("#(('x'):rep(1e3):rep(3e3) .. ':'):match('^[^:]+'), ('x'):rep(1e6):find('%s+')", "3000000 nil")]
    [InlineData(
        "bit.tobit(2^32 + 5), bit.lshift(1, 31), bit.arshift(-256, 4), bit.tohex(-1, -4)",
        "5 -2147483648 -16 FFFF"
    )]
    [InlineData("struct.unpack('>bBc0sd', struct.pack('>bBc0sd', 255, 3, 'abc', 'x', 7))", "-1 abc x 7 16")]
    [InlineData("cmsgpack.unpack(cmsgpack.pack(-33, 2^32, 0.1, false, nil, 'a'))", "-33 4294967296 0.1 false nil a")]
    [InlineData(@"cmsgpack.unpack('\129\161t\203\066\120\188\254\086\128\0\0').t .. ''", "1700000000000")]
    [InlineData(@"cmsgpack.pack({b = {}, a = 200}) == '\130\161a\204\200\161b\144'", "true")]
    [InlineData(
        """cjson.encode(cjson.decode('{"b":{},"a":[null,1.0,0.5,1234567890123456,"\\u0041/\\n"]}'))""",
        """{"a":[null,1,0.5,1234567890123456,"A\/\n"],"b":{}}"""
    )]
    [InlineData(@"cjson.decode(cjson.encode('\255\0""')) == '\255\0""', (pcall(cjson.decode, '[1] x'))", "true false")]
    [InlineData("setmetatable({}, {__index = {a = 1}}).a, loadstring('return 2')()", "1 2")]
    [InlineData(@"cjson.decode('""\255\\u20ac\\u00e9\\\\u""') == '\255\226\130\172\195\169\\u'", "true")]
    [InlineData(@"cjson.decode('""\\ud83d\\ude00\255""') == '\240\159\152\128\255'", "true")]
    [InlineData("cjson.decode('[1234567890123456789]')[1] == tonumber('1234567890123456789')", "true")]
    [InlineData("cjson.encode(cjson.decode('1234567890123456789'))", "1.2345678901235e+18")]
    [InlineData("unpack(cjson.decode('[Infinity, -Infinity, 1e2, true]'))", "inf -inf 100 true")]
    [InlineData("cjson.decode('NaN') ~= cjson.decode('-nan'), (pcall(cjson.decode, '[NaNa]'))", "true false")]
    [InlineData("""cjson.encode(cjson.decode('[\n"\\\\", "NaN\\"\n\t",\n1]'))""", """["\\","NaN\"\n\t",1]""")]
    [InlineData("cjson.new().encode_max_depth(1), cjson.encode({{1}}), cjson.new().decode('2')", "1 [[1]] 2")]
    [InlineData("rawget(_G, 'cjson') == cjson, rawget(_G, 'os'), rawget({7}, 1)", "true nil 7")]
    [InlineData("(function() for name, x in pairs(math) do if name == 'huge' then return x end end end)()", "inf")]
    [InlineData("(function(m) local t = setmetatable({}, m) m.__index = {a = 1} return t.a end)({})", "1")]
    [InlineData(
        "(function(m) local t = setmetatable({}, m) t.a = 1 m.__newindex, m.__tostring = {}, type t.b = 2 "
            + "return t.a, t.b, m.__newindex.b, t end)({})",
        "1 nil 2 table"
    )]
    [InlineData(
        "(function(m) local t = setmetatable({}, m) local before = t == {} m.__eq = type "
            + "return before, t == setmetatable({}, m) end)({})",
        "false true"
    )]
    [InlineData("('a b'):gfind('%a')(), math.frexp(0), math.frexp(2^-1074), math.frexp(-12)", "a 0 0.5 -0.75 4")]
    [InlineData("select('#', unpack({}, 1, 3 << 15)), select(299, unpack({[300] = 1}, 2, 301))", "98304 1 nil")]
    [InlineData("xpcall(function() error('a', 0) end, function(e) return e .. 'b' end)", "false ab")]
    [InlineData("#('x'):rep(3 << 20), #(''):rep(1e15)", "3145728 0")] // as large as the places for 131,072 keys
    [InlineData("(function(...) return #arg, arg.n, arg[2] end)(7, 8)", "2 2 8")]
    [InlineData("(function(a, ...) local select = 1 return arg.n, unpack(arg) end)(7, 8, nil)", "2 8")]
    [InlineData("(function(...) if true then do end end return (function() return #arg end)() end)(7)", "1")]
    [InlineData("(function(...) local n = #arg return n, (function(...) return arg, ... end)(9) end)(7)", "1 nil 9")]
    [InlineData("(function(...) --[[ ... ]] return '...' .. [=[ end]=] .. #arg end)(7)", "... end1")]
    [InlineData(
        "loadstring('return function(...) return arg[1] end')()(7), (pcall(function() return arg end))",
        "7 false"
    )]
    [InlineData("pcall(function(...)\n\nerror(arg[1])\nend, 'a')", "false user_script:8: a")]
    [InlineData(
        "tonumber('1000000000000001'), -99999999999999, table.concat({-123456789012345})",
        "1e+15 -99999999999999 -1.2345678901234e+14"
    )]
    [InlineData("redis.call('echo', tonumber('1000000000000001'))", "1000000000000001")]
    [InlineData("(function(goto) function goto:goto() return self.n end return goto:goto() end)({n = 7})", "7")]
    [InlineData("cjson.decode(cjson.encode({goto = 7})).goto", "7")]
    [InlineData(
        "(function(t) local n = 0 for _ in ipairs(t) do n = n + 1 end return n end)(setmetatable({7}, {__index = {7, 8}}))",
        "1"
    )]
    [InlineData("unpack(setmetatable({7}, {__index = {7, 8}}), 1, 2)", "7 nil")]
    [InlineData(
        "(function(t) t.x = 7 return t[1] end)(setmetatable({}, {__newindex = function(t, _, v) table.insert(t, v) end}))",
        "7"
    )]
    public void An_expression_returns(string expression, string expected)
    {
        string reply = Run(
            $$"""
            local function show(...)
              local texts = {}
              for i = 1, select('#', ...) do texts[i] = tostring((select(i, ...))) end
              return {ok = table.concat(texts, ' ')}
            end
            return show({{expression}})
            """
        );

        Assert.Equal($"+{expected}\r\n", reply);
    }

    [Theory]
    [InlineData("rawset(_G, 'x', 1)", "return tostring(pcall(function() return x end))", "false")]
    [InlineData("rawset(string, 'len', 1)", "return type(string.len)", "function")]
    [InlineData("getmetatable('').__index.len = 1", "return type(('').len)", "function")]
    [InlineData("select(2, pairs(string)).len = 1", "return type(string.len)", "function")]
    [InlineData("table.insert(redis, 1)", "return type(redis[1])", "nil")]
    [InlineData("cjson.encode_max_depth(1)", "return cjson.encode({{1}})", "[[1]]")]
    [InlineData("redis.setresp(3)", "return false", "$-1")]
    [InlineData("local t = type(1) _ENV = nil return t", "local t = type(1) _ENV = nil return t", "number")]
    public void A_script_cannot_change_what_the_next_one_sees(string first, string next, string expected)
    {
        Run(first);

        Assert.Contains(expected, Run(next), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("return 1")]
    [InlineData("error('no')")]
    [InlineData("return ('x'):rep(1e9)")]
    public void The_values_of_a_script_do_not_outlive_it(string ending)
    {
        const string Kibibytes = "return gcinfo()";
        Run(Kibibytes); // a later compilation could drop the other script

        Run($"local error = error KEYS[1] = ('x'):rep(1e7) _ENV = ('y'):rep(1e7) {ending}");

        Assert.Matches(@"^:\d{1,3}\r", Run(Kibibytes));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(256)]
    [InlineData(257)]
    [InlineData(258)]
    [InlineData(513)]
    [InlineData(300_000)]
    public void Elements_move_in_a_list_of_any_length(int length)
    {
        string script = $$"""
            local t = {}
            for i = 1, {{length}} do t[i] = i end
            table.insert(t, 1, 0)
            for i, value in ipairs({unpack(t)}) do assert(value == i - 1) end
            assert(table.remove(t, 1) == 0)
            for i, value in ipairs(t) do assert(value == i) end
            return select('#', unpack(t))
            """;

        Assert.Equal($":{length}\r\n", Run(script));
    }

    // Scripts compare encodings with stored ones, so the bytes must never change. The digest is from an independent
    // implementation in Lua.
    [Fact, Trait("Category", "long")]
    public void The_encodings_of_random_values_stay_the_same()
    {
        const string Script = """
            local seed = 1
            local function random(n) seed = seed * 16807 % 2147483647 return seed % n end
            local function text()
              local bytes = {}
              for i = 1, random(3) == 0 and random(300) or random(8) do bytes[i] = string.char(random(256)) end
              return table.concat(bytes)
            end
            local function number()
              local kind = random(3)
              if kind == 0 then return ((random(3) - 1) << random(63)) + random(3) - 1 end
              return (random(2000001) - 1000000) * (kind == 1 and 2 ^ (random(140) - 70) or 0.001)
            end
            local function value(depth)
              local kind = random(depth < 4 and 7 or 4)
              if kind == 0 then return text() elseif kind == 1 then return number()
              elseif kind == 2 then return random(2) == 0 elseif kind == 3 then return cjson.null end
              local t = {}
              for i = 1, random(depth == 0 and 40 or 6) do
                local key = kind == 4 and i or kind == 5 and 'k' .. text() or random(3) == 0 and number() or random(12)
                t[key] = value(depth + 1)
              end
              return t
            end
            local parts = {}
            for i = 1, 300 do
              local one = value(0)
              local packed = cmsgpack.pack(one, i)
              parts[i] = select(2, pcall(cjson.encode, one)) .. packed .. cmsgpack.pack(cmsgpack.unpack(packed))
            end
            return redis.sha1hex(table.concat(parts))
            """;

        Assert.Equal("$40\r\n6653c548401ec965f8f64edfd5cfb49d67a7b2f1\r\n", Run(Script));
    }

    [Theory]
    [InlineData("cjson.encode({type})", "Cannot serialise function: type not supported")]
    [InlineData("cjson.encode({[true] = 1})", "Cannot serialise boolean: table key must be a number or string")]
    [InlineData("cjson.encode({[100] = 1})", "excessively sparse array")]
    [InlineData("cjson.encode(0 / 0)", "must not be NaN or Inf")]
    [InlineData("cjson.encode_number_precision(-1) cjson.encode(0.5)", "invalid conversion")]
    [InlineData("cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)", "excessive nesting (1001)")]
    [InlineData("cmsgpack.pack()", "needs input")]
    [InlineData(@"cmsgpack.unpack('\193')", "Bad data format")]
    [InlineData(@"cmsgpack.unpack('\165ab')", "Missing bytes")]
    [InlineData(@"cmsgpack.unpack('\221\255\255\255\255')", "Missing bytes")]
    [InlineData(@"cmsgpack.unpack('\219\255\255\255\255')", "Missing bytes")]
    [InlineData(@"cmsgpack.unpack('\129\192\001')", "table index is nil")]
    [InlineData(@"cmsgpack.unpack(('\145'):rep(1e5))", "stack overflow")]
    [InlineData(@"cmsgpack.unpack(('\001'):rep(2e6))", "stack overflow")]
    [InlineData("cmsgpack.unpack_one('a', 2)", "Invalid request")]
    public void A_script_can_catch_the_error_of_a_codec(string code, string error) =>
        Assert.Matches($@"^\$\d+\r\n.*{Regex.Escape(error)}", Run($"return select(2, pcall(function() {code} end))"));

    [Theory]
    [InlineData("cjson.encode({s, s, s, s, s})", "a string has more than 17 MiB")]
    [InlineData("local t = {[s] = 1} t.a = t cjson.encode(t)", "a string has more than 17 MiB")]
    [InlineData("cmsgpack.pack(s, s, s, s, s)", "a string has more than 17 MiB")]
    [InlineData(@"cmsgpack.unpack('\221\0\080\0\0' .. s .. s)", "more than 64 MiB of memory")]
    [InlineData(@"cmsgpack.unpack('\222\255\255' .. s)", "a table has more than 16384 keys")]
    public void A_codec_has_the_limits_of_its_script(string code, string error) =>
        Assert.Contains(
            error,
            Run($"local s = ('x'):rep(4e6) pcall(function() {code} end) return 1"),
            StringComparison.Ordinal
        );

    [Fact]
    public void Unpacking_one_value_after_the_other_does_not_copy_the_input()
    {
        const string Script = """
            local data, offset = cmsgpack.pack(('x'):rep(1000)):rep(1000), 0
            while offset ~= -1 do offset = cmsgpack.unpack_one(data, offset) end
            return offset
            """;
        long before = GC.GetAllocatedBytesForCurrentThread();

        Assert.Equal(":-1\r\n", Run(Script));

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 10 << 20);
    }

    [Fact]
    public void A_script_cannot_catch_a_failure_of_the_store()
    {
        Assert.Throws<StoreFailedException>(() => Run("while true do pcall(redis.pcall, 'get', 'k') end"));

        Assert.Equal(":1\r\n", Run("return 1"));
    }

    [Fact]
    public void Random_numbers_come_from_the_key_space()
    {
        const string Script = "return math.random(1e9)";

        Assert.Equal(Run(Script, seed: 1), Run(Script, seed: 1));
        Assert.NotEqual(Run(Script, seed: 1), Run(Script, seed: 2));
    }

    [Fact, Trait("Category", "long")]
    public void Compiled_scripts_are_dropped_beyond_a_limit()
    {
        string large = $"return #'{new string('x', 250_000)}'";
        Run(large);
        Assert.True(Sandbox().HasCompiled(ScriptStore.DigestOf(Encoding.UTF8.GetBytes(large))));

        for (int i = 0; i < 150; i++)
        {
            Assert.Equal($":{250_000 + i}\r\n", Run($"{large} + {i}"));
        }

        Assert.False(Sandbox().HasCompiled(ScriptStore.DigestOf(Encoding.UTF8.GetBytes(large))));
    }

    [Fact]
    public void The_garbage_collector_can_drop_an_interpreter()
    {
        WeakReference sandbox = UseOnce();

        GC.Collect();
        GC.WaitForPendingFinalizers();

        Assert.False(sandbox.IsAlive);

        [MethodImpl(MethodImplOptions.NoInlining)]
        static WeakReference UseOnce()
        {
            var tests = new ScriptFunctionTests();
            tests.Run("return redis.sha1hex('')");
            return new WeakReference(tests.Sandbox());
        }
    }

    // These keys collide only when the table grows. That is a single instruction, and it is quadratic.
    [Fact]
    public void A_table_does_not_grow_to_a_size_at_which_colliding_keys_take_long() =>
        Assert.Contains(
            "a table has more than 16384 keys",
            Run("local t = {} for i = 1, (1 << 17) + 1 do t[i * ((1 << 18) - 1)] = 1 end"),
            StringComparison.Ordinal
        );

    // A script could replace the keys with numbers that collide when the table shrinks.
    [Fact]
    public void A_decoded_object_has_the_same_limit_of_keys()
    {
        const string Script = """
            local fields = {}
            for i = 1, 32769 do fields[i] = '"' .. i .. '":1' end
            cjson.decode('{' .. table.concat(fields, ',') .. '}')
            """;

        Assert.Contains("a table has more than 16384 keys", Run(Script), StringComparison.Ordinal);
    }

    // The table is nearly full, so it is rebuilt for every few elements that move. No hook runs in between.
    [Fact]
    public async Task A_function_that_rebuilds_a_table_again_and_again_is_stopped()
    {
        const string Script = """
            local t = {}
            for i = 19, 0, -1 do t[1 << i] = 1 end
            t[5], t[9] = 1, 1
            for i = 1, 16382 - 17 do t[16 * i + 1 + i * i % 13] = 1 end
            table.insert(t, 1, 1)
            """;

        Assert.Contains("runs for more than 200 ms", await RunInTimeAsync(Script), StringComparison.Ordinal);
    }

    [Fact]
    public void Each_function_of_C_that_a_script_can_reach_is_reviewed() =>
        Assert.Equal(
            ReviewedNatives.Split().Order(),
            FindFunctions().Where(static name => name[0] == '=').Select(static name => name[1..]).Order()
        );

    [Fact, Trait("Category", "long")]
    public async Task Each_function_ends_with_hostile_arguments()
    {
        IEnumerable<string> calls = FindFunctions()
            .Where(static name => !name.StartsWith("__", StringComparison.Ordinal))
            .SelectMany(static name => Arguments.Select(arguments => $"{name.TrimStart('=')}({arguments})"));
        IEnumerable<string> loops = Operators.Select(static one =>
            $"local x = number while true do local y = {one} end"
        );

        foreach (string code in calls.Concat(loops))
        {
            string reply = await RunInTimeAsync($"{Values} {code}");
            Assert.DoesNotContain("Error compiling", reply, StringComparison.Ordinal);
            Assert.False(reply.Contains("internal error", StringComparison.Ordinal), $"{code}: {reply}");
        }
    }

    private static string[] FindFunctions()
    {
        using var lua = new Lua();

        // The functions of .NET that the files put into the libraries.
        string[] exported =
        [
            .. "find_pattern match_pattern match_each format_string".Split(),
            .. "hyperbolic_sine hyperbolic_cosine hyperbolic_tangent".Split(),
        ];
        foreach (string name in exported)
        {
            Assert.False(lua.DoString($"function {name}() end"));
        }

        foreach (string name in LuaSandbox.Files)
        {
            using var file = new StreamReader(typeof(LuaSandbox).Assembly.GetManifestResourceStream($"{name}.lua")!);
            Assert.False(lua.DoString(file.ReadToEnd()));
            lua.SetTop(1);
            lua.SetGlobal(name);
        }

        Assert.False(lua.DoString(Walk), lua.ToString(-1));
        return lua.ToString(-1).Split();
    }

    // By default, the clock stands still.
    private string Run(string script, int seed = 0, TimeProvider? time = null)
    {
        byte[][] arguments = ["EVAL"u8.ToArray(), Encoding.UTF8.GetBytes(script), "0"u8.ToArray()];
        ClientCommand command = TestCommands.ScriptCommand(arguments, []);
        Dictionary<string, KeyState> emptyLists = new()
        {
            [SystemKeys.ScriptPrefix + "recent"] = default,
            [SystemKeys.ScriptPrefix + "loaded"] = default,
        };
        var keys = new KeySpace(emptyLists, default, time ?? new TestTime(), seed)
        {
            Store = DispatchProxy.Create<IKeyReader, FailingStore>(),
        };
        return Encoding.Latin1.GetString(_evaluator.Run(command, keys).Reply!);
    }

    private LuaSandbox Sandbox()
    {
        return FieldOf<IEnumerable<LuaSandbox>>(FieldOf<ScriptCommands>(_evaluator)).Single();

        static T FieldOf<T>(object owner) =>
            owner
                .GetType()
                .GetFields(BindingFlags.Instance | BindingFlags.NonPublic)
                .Select(field => field.GetValue(owner))
                .OfType<T>()
                .Single();
    }

    private async Task<string> RunInTimeAsync(string script)
    {
        Task<string> run = Task.Run(() => Run(script, time: TimeProvider.System));
        await ((Task)run).WaitAsync(Eventually.Timeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.True(run.IsCompleted, $"this script does not end: {script}");
        return await run;
    }

    public class FailingStore : DispatchProxy
    {
        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            throw new StoreFailedException("the disk is broken");
    }
}
