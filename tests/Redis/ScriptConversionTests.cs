using System.Globalization;
using Diststore.Tests.Common;

namespace Diststore.Redis.Tests;

/// <summary>Literals, <c>tonumber</c>, <c>string.format</c>, <c>bit</c> and <c>math</c> are those of Redis.</summary>
public sealed class ScriptConversionTests
{
    // Shows the values of the expressions in ARGV[1]: numbers with all digits, and other bytes than ASCII by number.
    private const string Show = """
        local function show(has_succeeded, ...)
          if not has_succeeded then return 'fails' end
          local texts = {}
          for i = 1, select('#', ...) do
            local value = select(i, ...)
            texts[i] = type(value) == 'number' and ('%.17g'):format(value) or tostring(value)
          end
          return (table.concat(texts, ' '):gsub('[^ -~]', function(byte) return '<' .. byte:byte() .. '>' end))
        end
        local chunk = loadstring('return ' .. ARGV[1])
        return '=' .. (chunk and show(pcall(chunk)) or 'invalid')
        """;

    private static readonly string[] NumberParts =
    [
        .. "0 0 00 1 7 9 10 255 99999999 4503599627370497 18446744073709551615".Split(),
        .. "f F ff ffffffff 80000000 z 0x 0x 0X".Split(),
        .. @"- - + . . e E e- e+ p p- inf INFINITY nan NaN ( ) _ \32 \32 \t \n \v \0 \200".Split(),
    ];

    private static readonly string[] FormatArguments =
    [
        .. "0 1 -1 7 65 255 256 -200 1e3 0.5 1.5 2.5 -2.5 0.125 1e-5 99999.95 1e14 1e15 2^31 2^53 2^63 -2^63".Split(),
        .. "2^63+2^20 2^64 -2^64 1e300 1/0 -1/0 tonumber('nan') tonumber('-0') 123456789012345 nil true {}".Split(),
        .. @"'' 'a' '42' '0x10' '\32-1.5\32' 'a\0b' '\1\0012\r\n\t\127\200\\\34' ('a\0'):rep(50) ('b'):rep(99)".Split(),
    ];

    // The last digit of the other functions of math depends on the library of C.
    private static readonly string[] Functions =
    [
        .. "tobit tohex bnot band bor bxor lshift rshift arshift rol ror bswap"
            .Split()
            .Select(static name => $"bit.{name}"),
        .. "abs ceil deg floor fmod frexp ldexp max min modf rad sqrt".Split().Select(static name => $"math.{name}"),
    ];

    private readonly ScriptRunner _scripts = new();

    // Valkey 9.1 has these results.
    public static TheoryData<string, string> Known { get; } =
        new()
        {
            { "tonumber('ffffffffffffffff', 16)", "1.8446744073709552e+19" },
            { "tonumber('c8f3a1b2d4e5f607', 16) % 100", "0" },
            { "tonumber(redis.sha1hex(''), 16), tonumber('-1', 2)", "1.8446744073709552e+19 1.8446744073709552e+19" },
            { "tonumber(' 0xfF ', '16'), tonumber('0x', 16), tonumber(12, 8), tonumber('2', 2)", "255 nil 10 nil" },
            {
                "tonumber('0xffffffffffffffff'), '0x10000000000000000' + 0",
                "1.8446744073709552e+19 1.8446744073709552e+19"
            },
            { @"tonumber('-0'), tonumber('nan'), tonumber('12\0x'), tonumber('1.5', '10')", "-0 nan 12 1.5" },
            { "tonumber('1', 37)", "fails" },
            { "0xffffffffffffffff, 0x8000000000000000 > 0", "1.8446744073709552e+19 true" },
            { "0xA..1e1..1e+1..''", "101010" },
            { @"'\/\.\-\x41\z \u{41}\065\\x', [[\/]]", @"/.-x41z u{41}A\x \/" },
            { "('%010s|%-4s|%.1s|%+s'):format('42', 1, 'ab', 1e15)", "        42|1   |a|1e+15" },
            { "('%#d|%+x|% u|%.3c|%05c'):format(1, 255, 7, 65, 66)", "1|ff|7|A|    B" },
            {
                "('%x|%u|%d'):format(2^63 + 2^20, -1, 2^63)",
                "8000000000100000|18446744073709551615|-9223372036854775808"
            },
            { @"('%q'):format('\r\n\0\1""')", @"""\r\<10>\000<1>\""""" },
            { @"('%s|%5s|%c|'):format('a\0b', 'a\0b', 0)", "a|    a||" },
            { "('%100d'):format(1)", "fails" },
            { "math.randomseed(42) or math.random(100), math.random(5, 9), math.random()", "75 6 0.11108528222473585" },
            { "math.random(1, 2, 3)", "fails" },
            { "bit.tobit(2.5), bit.tobit(2^63 + 2^20), math.modf(-1)", "2 512 -1 -0" },
            { "('%.12g %.12g'):format(math.sinh(1e-9), math.tanh(1e-9))", "1e-09 1e-09" },
        };

    [Theory]
    [MemberData(nameof(Known))]
    public void An_expression_returns(string expression, string expected) =>
        Assert.Equal($"={expected}", _scripts.Run(Show, expression));

    [Fact]
    public Task Random_expressions_have_the_values_of_Redis()
    {
        var random = new Random(1);
        Func<Random, string>[] kinds =
        [
            DrawNumeral,
            DrawString,
            DrawToNumber,
            DrawToNumber,
            DrawFormat,
            DrawFormat,
            DrawRandom,
            DrawCall,
        ];
        IEnumerable<string> drawn = Enumerable
            .Range(0, LongRun.Inputs(2000))
            .Select(i => kinds[i % kinds.Length](random));
        IEnumerable<string> expressions = Known.Select(static row => row.Data.Item1).Concat(drawn);

        return _scripts.AssertSameAsRedisAsync([.. expressions.Select(static one => (string[])[Show, one])]);
    }

    // The sum rounds an integer, which would otherwise stay exact.
    private static string DrawNumeral(Random random)
    {
        string digits = random.GetString("0123456789", random.Next(1, 24));
        string hex = random.GetString("0123456789abcdefABCDEF", random.Next(1, 24));
        string exponent = $"{Pick(random, "e E e+ e-")}{random.Next(330)}";
        string numeral = Pick(
            random,
            $"{digits} 0x{hex} 0X00{hex} 0x{hex}p3 {digits}. .{digits} 1.{digits}{exponent} {digits}{exponent}"
        );
        return $"{Pick(random, "- 0+ 2* 1/")}{numeral} + 0.0";
    }

    private static string DrawString(Random random)
    {
        string[] parts =
        [
            .. @"\ \ \ \\ \' \"" a b f n r t v x z u q / { } 0 1 25 41 256 -- ]] ..".Split(),
            " ",
            "\\\n",
            "\\\r\n",
            "\u00e4",
        ];
        string text = string.Concat(random.GetItems(parts, random.Next(8)));
        return random.Next(4) switch
        {
            0 => $"[=[{text} ]=] .. 1",
            1 => $"\"{text} \" .. 1",
            _ => $"'{text} ' .. 1",
        };
    }

    private static string DrawToNumber(Random random)
    {
        string text = $"'{string.Concat(random.GetItems(NumberParts, random.Next(5)))}'";
        return random.Next(5) switch
        {
            0 => $"tonumber({text}, 16)",
            1 => $"tonumber({text}, {Pick(random, "1 2 8 10 '10' 10.5 16.5 36 37 nil")})",
            2 => $"{text} + 1",
            _ => $"tonumber({text})",
        };
    }

    private static string DrawFormat(Random random)
    {
        string flags = random.GetString(
            "-+ #0",
            int.Parse(Pick(random, "0 0 0 1 1 2 3 5 6"), CultureInfo.InvariantCulture)
        );
        string width = Pick(random, "   1 5 12 99 100");
        string precision = Pick(random, "    . .0 .1 .3 .14 .17 .99 .100");
        string letter = random.GetString("cdddiouxXeEffgGqsssaFp%l", 1);
        string argument = DrawArgument(random);
        return $"string.format('%%<%{flags}{width}{precision}{letter}>%s', {argument}, 1)";
    }

    private static string DrawDouble(Random random) =>
        ((random.NextDouble() - 0.3) * Math.Pow(10, random.Next(-8, 22))).ToString("E16", CultureInfo.InvariantCulture);

    private static string DrawRandom(Random random)
    {
        const string Bounds = "0 1 6 100 -5 2.7 '10' 1e9 2^31-1 2^31 1e10 1799000000000";
        string seed = Pick(random, $"{Bounds} {random.Next()} -{random.Next()}");
        string bounds = string.Join(", ", random.GetItems(Bounds.Split(), random.Next(3)));
        return $"math.randomseed({seed}), math.random({bounds}), math.random({bounds}), math.random()";
    }

    // Redis refuses an explicit nil for the digits of bit.tohex.
    private static string DrawCall(Random random)
    {
        string function = random.GetItems(Functions, 1)[0];
        IEnumerable<string> arguments = Enumerable.Range(0, random.Next(1, 4)).Select(_ => DrawArgument(random));
        return $"{function}({string.Join(", ", arguments.Where(static argument => argument != "nil"))})";
    }

    private static string DrawArgument(Random random) =>
        random.Next(4) == 0 ? DrawDouble(random) : random.GetItems(FormatArguments, 1)[0];

    private static string Pick(Random random, string words) => random.GetItems(words.Split(' '), 1)[0];
}
