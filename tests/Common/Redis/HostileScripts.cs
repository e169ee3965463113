namespace Diststore.Tests.Common.Redis;

/// <summary>
/// Scripts that would take all time or all memory, each with a part of the error that ends it. Each gets one key.
/// </summary>
internal static class HostileScripts
{
    private const string Time = "runs for more than 200 ms";
    private const string Memory = "more than 64 MiB of memory";
    private const string Either = "was stopped and has changed nothing"; // a slow machine reaches the time first
    private const string Long = "local s = ('x'):rep(1e3):rep(1e3) ";
    private const string Forever = "function() while true do end end";

    // The length is two million, and the search for a hole passes thousands of keys that collide.
    private const string Holes =
        "local t = {1, 1, nil, 1, 1, nil, nil, 1, 1} for i = 4, 21 do t[2^i] = 1 end "
        + "for i = 2000, 5000 do t[i * 4095] = 1 end ";

    public static (string Script, string Reason)[] All { get; } =
    [
        ("redis.call('set', KEYS[1], 1) while true do end", Time),
        ($"while true do pcall({Forever}) end", Time),
        ($"xpcall({Forever}, {Forever})", Time),
        ($"for i = 1, 1e9 do setmetatable({{}}, {{__gc = {Forever}}}) end", Either),
        ("local t = {} setmetatable(t, {__call = t}) t()", "attempt to call"),
        ("local t = {} setmetatable(t, {__index = t}) return t[1]", "ERR"),
        ("while true do redis.pcall('incr', KEYS[1]) end", Either),
        ("local function f() return f() end f()", Time),
        ("local function f() return 1 + f() end f()", "ERR"),
        ("local t = {} for i = 1, 1e9 do t[i] = i end", Either),
        ("local t = {} while true do t = {t} end", Either),
        ("redis.call('set', KEYS[1], 1) return #('x'):rep(1e9)", Memory),
        ("while true do pcall(string.rep, 'x', 1e9) end", Memory),
        ("local s = 'x' while true do s = s .. s end", Either),
        ($"{Long}return #({string.Join("..", Enumerable.Repeat("s", 150))})", Either),
        ($"{Long}return #s:sub(1, 1000):gsub('', function() return s end)", Either),
        ("local f = ('%%'):rep(1e6) while true do f:format() end", Time),
        ("local f = ('%99.99f'):rep(100) while true do pcall(string.format, f, 1e308) end", Time),
        ($"{Long}local t = {{}} for i = 1, 1e3 do t[i] = s end return ('%s'):rep(1e3):format(unpack(t))", Either),
        ("return ('a'):rep(60):find(('a*'):rep(20) .. 'b')", Time),
        ("local s = ('a'):rep(45) while true do s:find('a*a*b') end", Time),
        ("while true do pcall(string.find, 'a', '[') end", Time),
        ($"{Long}return s:find('.-%b()')", Time),
        ($"{Long}return s:find('(x+)%1y')", Time),
        ($"{Long}return #s:gsub('.+', ('%0'):rep(1e3))", Either),
        ("return ('a'):rep(40):match(('a?'):rep(40) .. ('a'):rep(40))", Time),
        ($"{Long}return (s .. s):find(s .. 'y', 1, true)", Either),
        ($"{Long}return s:find('[' .. ('y'):rep(6e4) .. 'x]*z')", Time),
        ($"{Long}local t = {{}} for i = 1, 1e4 do t[i] = s end table.sort(t)", Time),
        ("local a, b = ('\\0'):rep(1e6), ('\\0'):rep(1e6) while a <= b do end", Time),
        ($"local a = ('\\0'):rep(1e3):rep(6e3) {string.Concat(Enumerable.Repeat("if a < a then end ", 1000))}", Time),
        ("local t = {} for i = 60, 0, -1 do t[1 << i] = 1 end table.insert(t, 1, 1)", Time),
        ($"{Holes}table.insert(t, 1, 1)", Time),
        ($"{Holes}table.remove(t, 1)", Time),
        ($"{Holes}return unpack(t, 1, 9e5)", Time),
        ($"{Holes}table.sort(t, function() end)", Time),
        ($"{Holes}return table.concat(t)", "string expected"),
        ("local t = {} t[1], t[2] = t, t return t", Either),
        ("local t = {} for i = 1, 9 do t[i] = t end return cmsgpack.pack(t)", Either),
        ("return #cjson.decode('[' .. ('[],'):rep(1e3):rep(4e3) .. '1]')", Either),
        ($"{Long}local t = {{}} for i = 1, 20 do t[i] = s end return t", Either),
        ($"{Long}local t = {{}} for i = 1, 1e4 do t[i] = s end redis.call('rpush', KEYS[1], unpack(t))", Either),
        ($"{Long}for i = 1, 1e9 do redis.pcall('set', KEYS[1] .. i, s) end", Either),
        ("loadstring('local a return a' .. (' or a'):rep(5e4))", Time),
        ("assert(loadstring('repeat ' .. ('break '):rep(3e4) .. 'until true'))", "the word break"),
        ("while true do loadstring(('function(...) arg '):rep(1e4) .. ('end '):rep(1e4)) end", Either),
        ($"return {new string('(', 10_000)}1", "Error compiling script"),
        ($"return '{new string('x', 270_000)}'", "at most 262144 bytes"),
    ];
}
