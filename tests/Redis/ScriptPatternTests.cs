namespace Diststore.Redis.Tests;

/// <summary>The patterns of a script find the same as those of Redis' Lua 5.1, and fail in the same cases.</summary>
public sealed class ScriptPatternTests
{
    // With a table, Redis overlooks an unfinished capture behind the first one. So a table gets only valid patterns.
    private const string Show = """
        local function show(...)
          local texts = {}
          for i = 1, select('#', ...) do texts[i] = tostring((select(i, ...))) end
          return table.concat(texts, '|')
        end
        local function each(text, pattern)
          local all = {}
          for first, second in text:gmatch(pattern) do all[#all + 1] = show(first, second) end
          return unpack(all)
        end
        local function try(...)
          local results = {pcall(...)}
          return results[1] and show(select(2, pcall(...))) or 'failed'
        end
        local text, pattern, at = ARGV[1], ARGV[2], ARGV[3]
        local by_function = try(string.gsub, text, pattern, show)
        local by_table = by_function == 'failed' or try(string.gsub, text, pattern, {a = 1, b = false})
        return table.concat({
          try(string.find, text, pattern, at), try(string.find, text, pattern, tonumber(at), true),
          try(string.match, text, pattern), try(each, text, pattern),
          try(string.gsub, text, pattern, '<%0%%%1>'), try(string.gsub, text, pattern, '%2', at),
          by_function, tostring(by_table)
        }, ' ')
        """;

    private static readonly string[] Parts =
    [
        .. "a a b 1 . . * * + - ? ( ) (.) (a*) () ^ $ % %a %A %d %s %w %p %u %l %x %c %z %g %.".Split(),
        .. "%1 %b() %f[%a] [ ] [ab] [^a] [a-c1] [%d-] []a]".Split(),
    ];

    private readonly ScriptRunner _scripts = new();

    [Fact]
    public Task Random_patterns_have_the_results_of_Redis()
    {
        var random = new Random(1);
        return _scripts.AssertSameAsRedisAsync([
            .. Enumerable.Range(0, 2000).Select(_ => (string[])[Show, .. Draw(random)]),
        ]);
    }

    [Theory]
    [InlineData("return select(2, pcall(string.find, 'a', '[a'))", "malformed pattern (missing ']')")]
    [InlineData("return select(2, pcall(string.match, {}, 'a'))", "bad argument (string expected, got table)")]
    [InlineData("pcall(string.find, 'a', '%') return string.match(1.5, '%.(%d)') .. string.match(10 / 2, '.+')", "55")]
    [InlineData("return table.concat({('a'):rep(32):match(('(a)'):rep(32))})", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")]
    public void A_script_returns(string script, string expected) => Assert.Equal(expected, Run(script));

    [Fact]
    public void An_error_names_the_line_of_the_script() =>
        Assert.Matches("^-ERR unfinished capture .* on @user_script:2", Run("\nlocal found = ('a'):match('(a')"));

    private static string[] Draw(Random random) =>
        [
            random.GetString("aaabb1 (A).-g", random.Next(12)),
            string.Concat(random.GetItems(Parts, random.Next(6))),
            $"{random.Next(-3, 6)}",
        ];

    private string Run(string script) => _scripts.Run(script);
}
