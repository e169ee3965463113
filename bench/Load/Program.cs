// Load generator and checks for the scripts in bench/. See Usage below.
using System.Net.Sockets;
using Diststore.Client;
using Diststore.Load;
using Diststore.Load.Wide;

const string Usage = """
    Diststore.Load wide --cases REGEX --server SYSTEM,PLACE,PROTOCOL,ADDRESS:PORT --process SYSTEM,NAME,ID [--rounds N] [--milliseconds N]
            [--warm-up SECONDS] [--seed N] [--against SYSTEM] [--at PLACE] [--bytes N] [--elements N] [--keys N]
        times the cases of wide.sh, and prints their tables; --server, --process and the options after --seed can be repeated
    Diststore.Load steady --server ... --process ... [--minutes N] [--pipeline N] [--warm-up SECONDS] [--seed N] [--bytes N]
        writes ever new keys at the primary; prints the rate and the longest write of each minute
    Diststore.Load real-input --gateway URL --nodes URL,URL,... --root DIR [--root DIR] [--limit FILES] [--max-bytes N] [--parallel N]
        stores every regular file through the gateway, with its path as the key; lists and reads all from every node, and compares
    Diststore.Load posts --api v1|etcd --urls URL,URL,... --seconds N [--warm-up N] [--connections N] [--bytes N]
        stores new keys; prints acknowledged writes per second, microseconds (median, 99th and 99.9th percentile), and the number of failed writes
    Diststore.Load outages --api v1|etcd --urls URL,URL,... [--connections N] [--bytes N]
        stores new keys until the end of standard input, and sends a failed write to the next node at once; for each input line, prints the
        longest time without an acknowledgement in milliseconds, the acknowledged writes and the failed attempts since the previous line
    Diststore.Load pauses --server ADDRESS:PORT
        sends INCR and PUBLISH until the end of standard input; for each input line, prints the longest time of each
        since the previous line, in milliseconds
    Diststore.Load fill --urls URL,URL,... --from N --to N [--connections N] [--bytes N]
        stores the numbered entries of this range; its end is exclusive
    Diststore.Load reads --urls URL,URL,... --count N --of N [--connections N] [--bytes N]
        reads random entries out of the first --of that fill stored, and compares
    Diststore.Load redis --server ADDRESS:PORT,... --command NAME [--seconds N] [--connections N] [--pipeline N] [--keys N] [--waitaof 1]
            [--arrivals N] [--percentiles 1] [--skewed 1]
        get and set use random keys, with --skewed by Zipf's law; fill writes all of them, with an expiry; --waitaof ends each pipeline with WAITAOF;
        --arrivals sends N pipelines a second at random times, each on an idle connection; prints commands per second,
        and with --percentiles the median and the 99th percentile of the pipelines' times in milliseconds
    Diststore.Load skewed --urls URL,URL,... --masters NAME,NAME [--count N] [--of N] [--reads-per-write N]
        reads --of keys by Zipf's law at node-1, node-2 and so on; prints the shares of local answers, and the fetches per 1,000 reads
    Diststore.Load hot-keys --server ADDRESS:PORT --primary ADDRESS:PORT --writes zipf|uniform|hottest [--seconds N] [--keys N] [--pipeline N]
        reads keys by Zipf's law at a local cache port, beside writes at the primary; fails if a read is too old; prints the writes per second
    Diststore.Load session --get URL [--seconds N]
        reads 100 unchanged keys in a session of the .NET client, which writes another key ten times a second
    Diststore.Load list --get URL
        lists all keys; prints their number
    Diststore.Load long-keys|large|delete|expire --urls URL,URL,... --count N [--connections N] [--key-bytes N | --bytes N | --in SECONDS]
        stores keys of 1,000 bytes, or values of 4 MiB; deletes what fill stored; stores entries that expire within the same second
    Diststore.Load names --get URL --prefix P
        reads a node's /list; prints the number of keys that start with P
    Diststore.Load listings --get URL --prefix P --count N [--connections N]
        lists all keys that start with P, N times; prints the number of keys in each listing
    Diststore.Load watch --get URL --since ID --prefix P --deletes N --seconds N
        follows the changes until N keys that start with P were deleted; prints the number of deletes
    Diststore.Load streams --get URL --since ID --count N --seconds N
        opens N change streams and reads them; prints the number of streams still open at the end, and the MiB read
    Diststore.Load trickle --get URL --count N --bytes N --rate N --seconds N
        opens N connections that each post a form of so many bytes at so many bytes per second; prints the number still open at the end
    """;

if (args.Length == 0 || !Arguments.TryParse(args[1..], out Arguments? arguments))
{
    Console.Error.WriteLine(Usage);
    return 2;
}

try
{
    return args[0] switch
    {
        "wide" => WideBenchmark.Run(arguments),
        "steady" => SteadyWrites.Run(arguments),
        "real-input" => await RealInput.RunAsync(arguments),
        "posts" => await Posts.RunAsync(arguments),
        "outages" => await Outages.RunAsync(arguments),
        "pauses" => await RedisPauses.RunAsync(arguments),
        "fill" => await Filling.FillAsync(arguments),
        "reads" => await Filling.ReadAsync(arguments),
        "redis" => RedisLoad.Run(arguments),
        "skewed" => await SkewedReads.RunAsync(arguments),
        "hot-keys" => await HotKeys.RunAsync(arguments),
        "session" => await HotKeys.RunSessionAsync(arguments),
        "list" => await Filling.ListAsync(arguments),
        "long-keys" => await Volume.LongKeysAsync(arguments),
        "large" => await Volume.LargeAsync(arguments),
        "delete" => await Volume.DeleteAsync(arguments),
        "expire" => await Volume.ExpireAsync(arguments),
        "names" => await Volume.NamesAsync(arguments),
        "listings" => await Volume.ListingsAsync(arguments),
        "watch" => await Streams.WatchAsync(arguments),
        "streams" => await Streams.OpenAsync(arguments),
        "trickle" => await Streams.TrickleAsync(arguments),
        _ => throw new ArgumentException($"unknown command {args[0]}\n{Usage}"),
    };
}
catch (Exception e)
    when (e
            is ArgumentException
                or HttpRequestException
                or IOException
                or SocketException
                or InvalidDataException
                or DiststoreException
    )
{
    Console.Error.WriteLine(e.Message);
    return 1;
}
