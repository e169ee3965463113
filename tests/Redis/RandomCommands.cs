using System.Globalization;

namespace Diststore.Redis.Tests;

/// <summary>Draws commands for all types, valid and invalid, whose replies Redis defines.</summary>
/// <remarks>
/// In a form, a capital letter is a placeholder (see <see cref="Fill"/>), <c>(...)</c> is optional, <c>{...}</c> is
/// repeated, and <c>a|b</c> is a choice. An underscore separates the arguments within these. A form that begins with
/// <c>1:</c> or <c>2:</c> returns elements or pairs in any order. The keys l0, h0, s0, z0 and x0 are never replaced, so
/// they cross the size of a page only by gaining and losing elements. All scores in x0 are 0.
/// </remarks>
/// <param name="random">The random number generator.</param>
/// <param name="members">The number of different members.</param>
/// <param name="longShare">The share of the members that are longer than the keys of inner pages.</param>
internal sealed class RandomCommands(Random random, int members, double longShare)
{
    private const string Strings = """
        GET K; MGET K K K; STRLEN K; GETRANGE K N N; SUBSTR K N N; SET K V; SET K V; SET K N (NX) (XX) (GET) (KEEPTTL)
        SET K V (GET) EXAT T (KEEPTTL); SET K V PXAT U (NX); SET K V EX; SETNX K V; GETSET K V; GETDEL K
        GETEX K (PERSIST); GETEX K EXAT T (PERSIST); MSET K V K V (V); MSETNX K V K V; APPEND K V; SETRANGE K O V
        INCR K; DECR K; INCRBY K N; DECRBY K N; INCRBYFLOAT float I; INCRBYFLOAT K x; SETEX K -1 V; PSETEX K 0 V
        LCS K K (LEN) (IDX) (WITHMATCHLEN); LCS K K IDX MINMATCHLEN N; GETBIT K N; SETBIT K O 0|1|1|2
        SETBIT K 70|200|511 1; SETEX|PSETEX timed 999999999 V
        SETRANGE K O ÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿÿ; BITCOUNT K (N)
        BITCOUNT K N N (BIT|BYTE)
        BITCOUNT K O 150|-9 BIT; BITPOS K 0|1|2 (N); BITPOS K 0|1 N N (BIT|BYTE|x); BITPOS K 0|1 O 150|-9 BIT
        BITOP AND|OR|XOR|NOT|x K K (K); BITFIELD_RO K GET W Q (SET_W_Q_1); BITFIELD K GET W Q (GET)
        BITFIELD K (OVERFLOW_SAT) SET|INCRBY W Q Y OVERFLOW WRAP|SAT|FAIL|FAIL|x SET|INCRBY W Q Y GET W Q
        PFADD P ({M}); PFADD P {R}; PFCOUNT P (P); PFCOUNT K; PFMERGE P (P); DEL p1
        """;

    private const string Keys = """
        EXISTS K C; TOUCH K; TYPE K|C; DEL K K; UNLINK K; RENAME K K; RENAMENX K K; COPY K K (REPLACE) (x)
        COPY l0 l1 REPLACE; COPY h0 h1 REPLACE; COPY s0 s1 REPLACE; COPY z0|x0 z1 REPLACE; RENAME l1|h1|s1|z1 K
        COPY C a DB 1|1|16|x (REPLACE); MOVE K 0|1|1|16|x; EXPIREAT K T (NX) (XX) (GT) (LT); PEXPIREAT K U (GT)
        EXPIREAT C 4000000000; EXPIRE K -5; PEXPIRE K 0|x; PERSIST K|C; EXPIRETIME K|C; PEXPIRETIME K|C
        TTL none; PTTL none; PING (V); ECHO V; GET; NOSUCH N; WATCH none; UNWATCH; EXEC; DISCARD
        EVAL return(redis.pcall('append',KEYS[1],7)) 1 K; EVAL return(ARGV[1]) N K
        EVAL return(redis.call('rpush',KEYS[1],ARGV[1])+redis.call('lrem',KEYS[1],-1,ARGV[1])) 1 l0 M
        """;

    // LSET gets no huge index, because Redis 7.2 cuts that to 32 bits.
    private const string Lists = """
        LPUSH|RPUSH|LPUSHX|RPUSHX L M; LPOP|RPOP L (O); LLEN L; LINDEX L N; LRANGE L N N; LRANGE L 0 -1
        LSET L J|J|40|-40|x M
        LINSERT L BEFORE|AFTER|AFTER|x M M; LREM L N M; LPOS L M (RANK_J) (COUNT_O) (MAXLEN_J); LTRIM l1 N N
        LMOVE L L LEFT|RIGHT LEFT|RIGHT|RIGHT|x; RPOPLPUSH L L; LMPOP 2|2|2|0|3 L L LEFT|RIGHT (COUNT_O)
        """;

    private const string Hashes = """
        HSET H M V (M); HMSET H M V; HSETNX H M V; HGET H M; HMGET H M M; HLEN H; HEXISTS H M; HSTRLEN H M; HDEL H M M
        2:HGETALL H; 1:HKEYS H; 1:HVALS H; HINCRBY H M N; HINCRBYFLOAT H float I; HDEL H float
        2:HSCAN H 0 COUNT 1000 (MATCH_G); HSCAN H x; HRANDFIELD H 0|x; 1:HRANDFIELD H 1000; HRANDFIELD none (N)
        """;

    private const string Sets = """
        SADD S M (M); SREM S M M; SCARD S; SISMEMBER S M; SMISMEMBER S M M; 1:SMEMBERS S; SMOVE S S M
        1:SINTER|SUNION|SDIFF S (S) (S); SINTERSTORE|SUNIONSTORE|SDIFFSTORE s1 S (S)
        SINTERCARD 2|2|2|0|3 S S (LIMIT_O)
        1:SSCAN S 0 COUNT 1000 (MATCH_G); SRANDMEMBER S 0|x; 1:SRANDMEMBER S 1000; SPOP S 0|-1; 1:SPOP s1 1000
        """;

    private const string SortedSets = """
        ZADD Z F M (F_M); ZADD Z (NX) (XX) (GT) (LT) (CH) (INCR) F M; ZADD Z GT|LT CH F M; ZINCRBY Z F M; ZREM Z M M
        ZCARD Z; ZSCORE Z M; ZMSCORE Z M M; ZRANK|ZREVRANK Z M; ZCOUNT Z B B; ZRANGE Z 0 -1 WITHSCORES
        ZRANGE Z N N (REV) (WITHSCORES); ZRANGE Z B B BYSCORE (REV) (LIMIT_J_J) (WITHSCORES); ZRANGE Z 0 1 LIMIT 0 1
        ZREVRANGE Z N N (WITHSCORES); ZRANGEBYSCORE|ZREVRANGEBYSCORE Z B B (WITHSCORES) (LIMIT_J_J)
        ZRANGESTORE z1 Z N N (REV); ZRANGESTORE z1 Z B B BYSCORE (REV) (LIMIT_J_J); ZPOPMIN|ZPOPMAX Z (O)
        ZMPOP 2|2|2|0|3 Z Z MIN|MAX (COUNT_O); ZREMRANGEBYSCORE z1 B B; ZREMRANGEBYRANK z1 N N
        ZUNION|ZINTER 2 Z Z|Z|S (WEIGHTS_2_1|3|x) (AGGREGATE_MIN|MAX|SUM) (WITHSCORES); ZDIFF 2 Z Z|S (WITHSCORES)
        ZUNIONSTORE|ZINTERSTORE z1 2|2|2|0|3 Z Z|Z|S (WEIGHTS_1_2) (AGGREGATE_MIN|MAX); ZDIFFSTORE z1 2 Z|S Z
        ZINTERCARD 2 Z Z|S (LIMIT_O); 2:ZSCAN Z 0 COUNT 1000 (MATCH_G); ZRANDMEMBER Z 0|x; 1:ZRANDMEMBER Z 1000
        ZLEXCOUNT x0 E E; ZRANGEBYLEX|ZREVRANGEBYLEX x0 E E (LIMIT_J_J); ZRANGE x0 E E BYLEX (REV) (LIMIT_J_J)
        ZRANGESTORE z1 x0 E E BYLEX (REV); ZRANK x0 M
        """;

    // Equal distances have no defined order, so all points differ. Redis sorts by its locale, unless it stores.
    private const string GeoAndSort = """
        GEOADD geo (NX) (XX) (CH) Point M (Point_M); GEOADD geo Point M Point M Point M|M|M (x); GEOADD geo 181|x 0 M
        GEOPOS|GEOHASH geo M (M); GEODIST geo M M (Unit); 1:GEORADIUS|GEORADIUS_RO geo Point Length Unit
        GEORADIUS geo Point Length Unit ASC|DESC (WITHDIST) (WITHHASH) (WITHCOORD) (COUNT_O) (STORE|STOREDIST_g2)
        GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO geo M 0|300|9000 km COUNT O (DESC) (WITHDIST) (STORE_g1); ZRANGE g2 0 -1
        GEOSEARCH geo FROMLONLAT Point BYBOX Length Length Unit ASC (WITHCOORD) (ANY|STOREDIST|BYRADIUS|FROMMEMBER)
        GEOSEARCHSTORE g2 geo FROMMEMBER M BYRADIUS Length Unit (COUNT_O) (STOREDIST); ZRANGE g1 0 -1 WITHSCORES
        RPUSH ids J J; LTRIM ids -9 -1; MSET w1 D w2 D w3 V; HSET w4|w5 f D; SORT K LIMIT 0 0|x
        SORT|SORT_RO ids (BY_w*|w*->f|none) (LIMIT_J_J) (DESC) (GET_#|w*|x) (GET_w*->f|w*->) (STORE_l1) (x)
        SORT L|S|Z|H ALPHA (BY_none) (DESC) (LIMIT_J_J) STORE l1; SORT ids ALPHA (DESC)
        """;

    // The replies of these are the same in Redis 7.0 and 7.2.
    private const string Streams = """
        XADD stream NextId M V (M_V); XADD stream NextId M V; XADD stream NextId M V; XADD stream NextId M V
        XADD stream (NOMKSTREAM) MAXLEN (=) 40|200|x|-1 NextId M V; XADD stream MINID Id NextId M V (V)
        XADD stream Id M V; XLEN stream; XRANGE|XREVRANGE stream Bound Bound (COUNT_N); XRANGE stream - +
        XDEL stream Id (Id); XTRIM stream MAXLEN 30|100|x (LIMIT_5); XTRIM stream MINID (=) Id; TYPE stream
        XSETID stream LaterId (ENTRIESADDED_100000|x|-1) (MAXDELETEDID_Id)
        XREAD (COUNT_N) STREAMS stream stream Id|$ Id|$|>; XREAD COUNT 2 STREAMS stream Id; XREAD COUNT 1 x stream
        XGROUP CREATE stream Group Id|$|0 (MKSTREAM) (ENTRIESREAD_J); XGROUP SETID stream Group Id|$|- (ENTRIESREAD_J)
        XGROUP CREATE stream Group $ MKSTREAM; XGROUP DELCONSUMER stream Group Consumer
        XREADGROUP GROUP Group Consumer (COUNT_J) (NOACK) STREAMS stream >|>|>|Id|$
        XREADGROUP GROUP Group Consumer COUNT 9 STREAMS stream stream >|0 >; XACK stream Group Id (Id)
        XPENDING stream Group; XPENDING stream Group (IDLE_0|9999999) Bound Bound N (Consumer)
        XCLAIM stream Group Consumer 0|0|9999999|x Id (Id) (FORCE) (JUSTID) (RETRYCOUNT_J) (LASTID_Id) (IDLE|TIME_x)
        XAUTOCLAIM stream Group Consumer 0|0|9999999 Bound (COUNT_O) (JUSTID); XINFO STREAM|GROUPS stream
        """;

    private static readonly string[] ForStreams = FormsOf(Streams);

    private static readonly string[] ForStreamsOf72 = FormsOf(
        Streams,
        "XINFO CONSUMERS stream Group; XINFO STREAM stream FULL (COUNT_J); XGROUP CREATECONSUMER stream Group Consumer",
        "XSETID stream Id"
    );

    private static readonly string[] ForWholeStreams = FormsOf(
        "XGROUP DESTROY stream Group; XTRIM stream MAXLEN 0|3; COPY t0 t1 REPLACE; RENAME t1 t0; DEL t1; SET a x"
    );

    // These do not wait in a transaction.
    private static readonly string[] Blocking = FormsOf(
        "BLPOP|BRPOP L L 0; BLMPOP 0 2 L L LEFT|RIGHT (COUNT_O); BLMOVE L L LEFT|RIGHT LEFT|RIGHT 0; BRPOPLPUSH L L 0",
        "BZPOPMIN|BZPOPMAX Z Z 0; BZMPOP 0 2 Z Z MIN|MAX (COUNT_O)"
    );

    private static readonly string[] AnyPhase = FormsOf(Strings, Keys, Lists, Hashes, Sets, SortedSets, GeoAndSort);

    private static readonly string[] Growing = FormsOf(
        "LPUSH|RPUSH l0 {M}; HSET h0 stays 1 {M_V|M}; SADD s0 stays {M}; ZADD z0 {D_M}; ZADD x0 {0_M}"
    );

    private static readonly string[] Shrinking = FormsOf(
        "LTRIM l0 O -1|-2|-9; LPOP|RPOP l0 9; LREM l0 0 M; HDEL h0 {M} {M}; HDEL h0 {M} {M}; SREM s0 {M} {M}",
        "SREM s0 {M} {M}; ZREM z0|x0 {M}; ZREMRANGEBYRANK z0|x0 O J; ZREMRANGEBYSCORE z0 D D; ZREMRANGEBYLEX x0 E E"
    );

    // A paged hash or set becomes one entry again only when its elements fit into one page.
    private static readonly string[] Draining = FormsOf(
        "LTRIM l0 -3|-9 -1; HDEL h0 A; SREM s0 A; ZREM z0|x0 A; ZREMRANGEBYRANK z0|x0 1 -2"
    );

    private int _streamTime = 1000;

    /// <summary>The forms of all commands that are drawn.</summary>
    public static IEnumerable<string> Forms => [.. AnyPhase, .. Blocking, .. ForStreams, .. Growing, .. Shrinking];

    /// <summary>Returns one command, a transaction, or a few commands in another database.</summary>
    /// <param name="sent">The number of commands so far. Collections grow and shrink once in 1,000 commands.</param>
    public IEnumerable<Drawn> Draw(int sent)
    {
        int dice = random.Next(100);
        if (dice == 0)
        {
            // The replies of a transaction are compared as one, so each needs a defined order.
            IEnumerable<Drawn> parts = random
                .GetItems(AnyPhase, 4)
                .Select(Expand)
                .Where(static part => part.GroupSize == 0)
                .SelectMany(WithExpiryCheck);

            // Redis also aborts after some writes that change nothing, such as LTRIM 0 -1. Those must not follow WATCH.
            Drawn[] watch = [Expand("WATCH a|s0"), Expand(Pick("APPEND a x", "DEL a", "SADD s0 M", "SREM s0 M"))];
            return [.. watch, new("MULTI"), Expand(Pick(Blocking)), .. parts, Expand("EXEC|EXEC|EXEC|DISCARD")];
        }

        if (dice == 1)
        {
            return [new("SELECT 1"), Expand("TYPE|EXPIRETIME|DEL K"), Expand("MOVE K 0"), new("SELECT 0")];
        }

        string[] ofPhase = (sent % 1000) switch
        {
            < 500 => Growing,
            < 920 => Shrinking,
            _ => Draining,
        };
        return WithExpiryCheck(Expand(Pick(dice < 25 ? ofPhase : AnyPhase)));
    }

    /// <summary>Returns one command for streams, or a transaction of them. All ids are explicit.</summary>
    public IEnumerable<Drawn> DrawForStreams(bool isRedis72)
    {
        string[] forms = isRedis72 ? ForStreamsOf72 : ForStreams;
        return random.Next(100) switch
        {
            < 2 => [Expand(Pick(ForWholeStreams))],
            < 4 => [new("MULTI"), .. random.GetItems(forms, 4).Select(Expand), new("EXEC")],
            _ => [Expand(Pick(forms))],
        };
    }

    // Redis stores a key whose time has passed. Until it notices that, a STORE with an empty result emits "del".
    private static Drawn[] WithExpiryCheck(Drawn command) =>
        command.Text.Split(' ') is ["SET", string key, .. var rest] && rest.Any(static word => word is "EXAT" or "PXAT")
            ? [command, new($"EXISTS {key}")]
            : [command];

    private static string[] FormsOf(params string[] texts) =>
        string.Join(';', texts).Split([';', '\n'], StringSplitOptions.TrimEntries);

    private Drawn Expand(string form)
    {
        int groupSize = form[1] == ':' ? form[0] - '0' : 0;
        string[] words = form[(groupSize > 0 ? 2 : 0)..].Split(' ');
        return new Drawn(string.Join(' ', words.SelectMany(ExpandWord)), groupSize);
    }

    private IEnumerable<string> ExpandWord(string word)
    {
        if (word[0] is '(' or '{')
        {
            int times = word[0] == '(' ? random.Next(3) / 2 : random.Next(1, members / 10);
            return Enumerable.Repeat(word[1..^1], times).SelectMany(ExpandWord);
        }

        bool isName = word.EndsWith("_RO", StringComparison.Ordinal);
        return isName ? [Pick(word.Split('|'))] : word.Split('_').Select(choices => Fill(Pick(choices.Split('|'))));
    }

    private string Fill(string word) =>
        word switch
        {
            "K" => random.Next(10) == 0
                ? Pick("l1", "h1", "s1", "z1")
                : Pick("a", "b", "c", "", "\u00ff\0", "redis/1/a"),
            "C" => Pick("l0", "h0", "s0", "z0", "x0"),
            "L" or "H" or "S" or "Z" => random.Next(20) == 0
                ? Fill("K")
                : word.ToLowerInvariant() + Pick("0", "0", "1"),
            "P" => Pick("p0", "p1"),
            "M" => MemberOf(random.Next(members)),
            "A" => string.Join(' ', Enumerable.Range(0, members).Select(MemberOf)),
            "R" => Between(0, 1_000_000),
            "V" => Pick("", "x", "hello", "7", "-1", "07", "\r\n\u0080"),

            // Any integer, a small one, an offset, and one for a bit field.
            "N" => Pick("0", "-1", Fill("J"), Fill("J"), Between(-members, members), Between(0, members), Fill("X")),
            "X" => Pick("x", "+1", "9223372036854775807", "-9223372036854775807"),
            "J" => Between(-4, 9),
            "O" => Pick("0", "1", "1", "2", "2", "9", "-1", "x"),
            "Y" => Pick(Fill("J"), Between(-300, 300), "4611686018427387904", "-4611686018427387904"),

            // The width and the offset of a bit field.
            "W" => Pick("u1", "i1", "u4", "i5", "u8", "i8", "i33", "u63", "i64", "i64", "u64"),
            "Q" => Pick("0", "3", "13", "#0", "#1", "#2", "100", "-1"),

            // Redis 7.0 prints 17 digits, so all fractions are exact in binary.
            "D" => Between(-20, 20) + Pick("", "", ".5"),
            "F" => Pick(Fill("D"), Fill("D"), Fill("D"), Fill("D"), "1e3", "inf", "-inf", "nan"),
            "I" => Pick("1", "0.5", "-2.25", "0.75", "x"),

            // Bounds of scores and of members, and a pattern.
            "B" => Pick("-inf", "+inf", Fill("D"), Fill("D"), "(" + Fill("D"), "(" + Fill("F")),
            "E" => Pick("-", "+", "[" + Fill("M"), "[" + Fill("M"), "(" + Fill("M"), "(" + Fill("M"), "x"),
            "G" => Pick("*", "m*", "*1", "p*[2-5]?", "m[^1]*"),

            // Times in seconds and in milliseconds, far away or past.
            "T" => Pick("4000000000", "4000000001", "3999999999", "1", "0", "x"),
            "U" => Fill("T") + "499",

            // A key with places, a point near the longitude 0 or 180, a distance and its unit.
            "geo" => Pick("g0", "g0", "g0", "g0", "g0", "g1", "w3"),
            "Point" => $"{Pick("", "-")}{Pick("0", "3", "179")}.{Fill("R")} {Pick("-0", "0", "60", "84")}.{Fill("R")}",
            "Length" => Pick("0", "50", "300", "2000", "50000", "-1", "x"),
            "Unit" => Pick("km", "km", "km", "m", "MI", "ft", "x"),

            // The key of a stream, and its groups, consumers and ids.
            "stream" => random.Next(30) == 0 ? Pick("a", "none") : Pick("t0", "t0", "t0", "t1"),
            "Group" => Pick("", "g", "g", "g\u00ff", MemberOf(2)),
            "Consumer" => Pick("", "c", "c\u00ff", "\u00ff", MemberOf(2), MemberOf(3)),
            "NextId" => Advance(random.Next(2)) + Pick("-*", "-*", "-*", "", "-1"),
            "LaterId" => Advance(1),
            "Id" => random.Next(30) == 0 ? Pick("x", "0", "1-", "-") : RecentTime() + Pick("", "", "-0", "-1"),
            "Bound" => Pick("-", "+", Fill("Id"), Fill("Id"), "(" + Fill("Id")),
            _ => word,
        };

    private string Advance(int milliseconds)
    {
        _streamTime += milliseconds;
        return _streamTime.ToString(CultureInfo.InvariantCulture);
    }

    private string RecentTime() => Between(_streamTime - random.Next(60), _streamTime);

    // Long members differ only behind the part that inner pages hold.
    private string MemberOf(int number) =>
        number switch
        {
            0 => "",
            1 => "\u00fe\0",
            _ => (number < members * longShare ? new string('p', 260) : "m") + number,
        };

    private string Between(int min, int max) => random.Next(min, max + 1).ToString(CultureInfo.InvariantCulture);

    private string Pick(params string[] words) => words[random.Next(words.Length)];

    /// <summary>A command. If its reply has no defined order, that consists of groups of so many elements.</summary>
    public readonly record struct Drawn(string Text, int GroupSize = 0);
}
