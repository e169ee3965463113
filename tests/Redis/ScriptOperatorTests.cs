namespace Diststore.Redis.Tests;

/// <summary>The operators and loops of a script compute as those of Redis' Lua 5.1.</summary>
public sealed class ScriptOperatorTests
{
    private static readonly string[] Numbers =
    [
        .. "zero zero 1 2 3 5 7 10 60 300 1000 0.1 0.5 2.5 .25 4. 1e3 1e-3 0x10 1799000000000 '6' '2.5' n".Split(' '),
        "#'abc'",
        "tonumber('300')",
    ];

    private static readonly string[] Arithmetic = ["+", "-", "*", "*", "/", "/", "%"];
    private static readonly string[] Comparisons = ["<", "<=", "==", "~=", ">", ">="];

    private readonly ScriptRunner _scripts = new();

    [Theory]
    [InlineData("return 'slot:' .. tonumber('300') / 60", "slot:5")]
    [InlineData("local s = '' for i = '1', '3' do s = s .. 'k:' .. i end return s", "k:1k:2k:3")]
    [InlineData("return tonumber('1799000000000') * 1000000000 .. ''", "1.799e+21")]
    [InlineData("return tostring(3e9 * 3e9 + 3000000000 * 3000000000)", "1.8e+19")]
    [InlineData("return 0.1 * 3 * 10 .. '|' .. 1 / 3 .. '|' .. 1e100", "3|0.33333333333333|1e+100")]
    [InlineData("return tostring(5 % 0 ~= 5 % 0) .. 1 % 0.1 .. -5 % 3", "true01")]
    [InlineData("local z = 0 return -z .. z * -1 .. math.ceil(-0.5) .. 1 / -z", "-0-0-0-inf")]
    [InlineData("return loadstring('return 10 / 2 .. \"\"')()", "5")]
    [InlineData("return 'a' .. 4 / 2 -- .. a comment at the end", "a2")]
    [InlineData("return 4 / 2 --[[ .. ]] .. [[ .. * ]] .. ' % -' .. 6. / 2.", "2 .. *  % -3")]
    [InlineData("local s = 4 / 2 .. 'a' (tostring)(1) local t = s .. 4 / 2 (tostring)(1) return t", "2a2")]
    [InlineData("local t = {f = function(x) return x end} return 1 .. t.f(4 / 2) .. t['f'] '3' .. #t.f {1}", "1231")]
    [InlineData("return 1 .. (function() if 1 then return 4 / 2 end end)() .. ({a = 1 .. 4 / 2}).a", "1212")]
    [InlineData("local function f(...) return 1 .. ... end return f(4 / 2, 3)", "12")]
    [InlineData("return tostring('a' .. 4 / 2 == 'a2' and 'b' .. 4 / 2 ~= 'b2' or 2 ^ -1 .. -2 ^ 2)", "0.5-4")]
    public void A_script_returns_the_same_as_in_Redis(string script, string expected) =>
        Assert.Equal(expected, Run(script));

    [Theory]
    [InlineData("9007199254740993 .. ''", "9007199254740993")]
    [InlineData("-9007199254740993 + 1 - 2 .. ''", "-9007199254740994")]
    [InlineData("9007199254740993 % 10 .. ''", "3")]
    [InlineData("1799000000001 * 4096 + 1 .. ''", "7368704000004097")]
    [InlineData("1799000000001 * 1048576 .. ''", "1886388224001048576")]
    [InlineData("2000000000000002 / 2 .. ''", "1000000000000001")]
    [InlineData("cjson.encode(1799000000001 * 1001)", "1800799000001001")]
    public void A_whole_number_keeps_all_its_digits(string expression, string expected) =>
        Assert.Equal(expected, Run($"return {expression}"));

    [Theory]
    [InlineData("t .. 4 / 2", "concat(table, number)")]
    [InlineData("0.5 .. t", "concat(number, table)")]
    [InlineData("1 .. t .. 2 .. 4 / 2", "1concat(table, string)")]
    [InlineData("t + 1 .. ''", "add(table, number)")]
    [InlineData("t * 2", "mul(table, number)")]
    [InlineData("2 * t", "mul(number, table)")]
    [InlineData("t % 2", "mod(table, number)")]
    [InlineData("-t", "unm(table, table)")]
    public void A_metamethod_gets_the_operands_of_the_script(string expression, string expected)
    {
        string script = $$"""
            local methods = {}
            for name in ('add concat mod mul unm'):gmatch('%a+') do
              methods['__' .. name] = function(a, b) return name .. '(' .. type(a) .. ', ' .. type(b) .. ')' end
            end
            local t = setmetatable({}, methods)
            return {{expression}}
            """;

        Assert.Equal(expected, Run(script));
    }

    [Theory]
    [InlineData("local x = 'a' .. nil", "attempt to concatenate a nil value")]
    [InlineData("local x = {} .. 1", "attempt to concatenate a table value")]
    [InlineData("local x = nil * 2", "attempt to perform arithmetic on a nil value")]
    [InlineData("local x = 2 % {}", "attempt to perform arithmetic on a table value")]
    [InlineData("local x = 'a' * 2", "attempt to perform arithmetic on a string value")]
    [InlineData("local x = -true", "attempt to perform arithmetic on a boolean value")]
    [InlineData("x = 1 .. 2", "Attempt to modify a readonly table")]
    public void An_error_names_its_line(string statement, string error) =>
        Assert.Matches(
            $@"^-ERR user_script:3: {error}.* on @user_script:3\.$",
            Run($"local a = 1 .. -- one\n 2 * 3\n{statement}\n\nreturn a")
        );

    // Lua allows about 200 levels of syntax, and each ".." takes one.
    [Theory]
    [InlineData(" .. ", 180, "2")]
    [InlineData(" * ", 5000, "inf")]
    public void A_long_chain_compiles(string separator, int operands, string start) =>
        Assert.StartsWith(
            start,
            Run($"local n = 4 / 2 return tostring({string.Join(separator, Enumerable.Repeat("n", operands))})"),
            StringComparison.Ordinal
        );

    [Fact]
    public Task Random_expressions_have_the_values_of_Redis()
    {
        var random = new Random(1);
        return _scripts.AssertSameAsRedisAsync([
            .. Enumerable.Range(0, 1000).Select(_ => new[] { DrawScript(random) }),
        ]);
    }

    // Three differences are avoided. ".." writes whole numbers of 15 to 19 digits in full, so these are printed by
    // tostring. The sign of NaN depends on the compiler. Lua 5.1 mixes up the constants 0 and -0 of one function, so
    // zero is a variable.
    private static string DrawScript(Random random)
    {
        string number = DrawNumber(random, depth: 3);
        string other = DrawNumber(random, depth: 2);
        string result = random.Next(4) switch
        {
            0 => $"text = ('%.17g'):format({number})",
            1 => $"text = 'a' .. short({number}) .. ':' .. short({other}) .. {Pick("1 3 2.5")} / {Pick("1 2 0.5")}",
            2 => $"text = tostring(({number}) + zero {PickFrom(random, Comparisons)} ({other}) + zero)",
            _ => $"for i = {Pick("1 '2' 0.5 -3 6/2")}, {Pick("4 '5' -2.5 10/2")}, {Pick("1 2 '1' -1 0.5")} do "
                + $"text = text .. i .. ':' .. short(i {PickFrom(random, Arithmetic)} {other}) .. ' ' end",
        };
        return "local zero, n, text = tonumber('0'), 12, '' "
            + "local function short(x) return math.abs(x) >= 1e14 and tostring(x) or x end "
            + $"{result} return (text:gsub('%-nan', 'nan'))";

        string Pick(string words) => PickFrom(random, words.Split(' '));
    }

    private static string DrawNumber(Random random, int depth) =>
        (depth == 0 ? 0 : random.Next(8)) switch
        {
            0 => PickFrom(random, Numbers),
            1 => $"- {DrawNumber(random, depth - 1)}",
            2 => $"({DrawNumber(random, depth - 1)})",
            3 => $"{PickFrom(random, ["math.floor", "math.ceil", "math.abs"])}({DrawNumber(random, depth - 1)})",
            _ => $"{DrawNumber(random, depth - 1)} {PickFrom(random, Arithmetic)} {DrawNumber(random, depth - 1)}",
        };

    private static string PickFrom(Random random, string[] choices) => choices[random.Next(choices.Length)];

    private string Run(string script) => _scripts.Run(script);
}
