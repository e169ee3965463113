namespace Diststore.Tests.Common.Redis;

/// <summary>
/// Scripts that would take all time or all memory, each with a part of the error that ends it. Each gets one key.
/// </summary>
internal static class HostileScripts
{
    private const string Time = "runs for more than 200 ms";
    private const string Memory = "more than 16 MiB of memory";
    private const string Either = "the script was stopped"; // a slow machine reaches the time first
    private const string Pattern = "pattern could take too long";
    private const string Large = "more than 4 MiB";
    private const string Long = "local s = ('x'):rep(1e3):rep(1e3) ";

    public static (string Script, string Reason)[] All { get; } =
    [
        ("redis.call('set', KEYS[1], 1) while true do end", Time),
        ("while true do pcall(function() while true do end end) end", Time),
        ("local function f() return f() end f()", Time),
        ("local function f() return 1 + f() end f()", Either),
        ("local t = {} for i = 1, 1e9 do t[i] = i end", Either),
        ("local t = {} while true do t = {t} end", Either),
        ("redis.call('set', KEYS[1], 1) return #('x'):rep(1e9)", Memory),
        ("while true do pcall(string.rep, 'x', 1e9) end", Memory),
        ("local s = 'x' while true do s = s .. s end", Either),
        ($"{Long}return #({string.Join("..", Enumerable.Repeat("s", 150))})", Either),
        ($"{Long}return #s:sub(1, 1000):gsub('', function() return s end)", Either),
        ("return ('a'):rep(60):find(('a*'):rep(20) .. 'b')", Pattern),
        ("return ('a'):rep(40):match(('a?'):rep(40) .. ('a'):rep(40))", Pattern),
        ($"{Long}return (s .. s):find(s .. 'y', 1, true)", Pattern),
        ($"{Long}local t = {{}} for i = 1, 1e4 do t[i] = s end table.sort(t)", Time),
        ("local a, b = ('\\0'):rep(1e6), ('\\0'):rep(1e6) while a <= b do end", Time),
        ("return #('x'):rep(1e6):gsub('', ('a'):rep(900):gmatch('a*b'))", Time),
        ($"local a = ('\\0'):rep(1e3):rep(6e3) {string.Concat(Enumerable.Repeat("if a < a then end ", 1000))}", Time),
        ("local t = {} for i = 60, 0, -1 do t[1 << i] = 1 end table.insert(t, 1, 1)", "the table is too long"),
        ("local t = {} t[1], t[2] = t, t return t", Either),
        ($"{Long}return {{s, s, s, s, s}}", Either),
        ($"{Long}redis.call('hset', KEYS[1], s, s, s, s, s, s)", Large),
        ($"{Long}while true do redis.pcall('append', KEYS[1], s) end", Large),
        ("setmetatable({}, {__gc = function() while true do end end})", "nonexistent global variable 'setmetatable'"),
        ($"return {new string('(', 10_000)}1", "Error compiling script"),
        ($"return '{new string('x', 70_000)}'", "at most 65536 bytes"),
    ];
}
