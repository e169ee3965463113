using System.Diagnostics;
using System.Globalization;
using System.Net.Security;
using Diststore.Cli.Invocation;
using Diststore.Client;
using StackExchange.Redis;

namespace Diststore.Cli.Redis;

/// <summary>
/// The connection to the source or the target of an import: Redis, a node or a gateway. Calls that do not wait for each
/// other are pipelined in their order. Thread-safe.
/// </summary>
internal sealed class RedisClient : IAsyncDisposable
{
    public const int KeysPerScan = 1000;

    private const int DefaultDatabaseCount = 16;

    // A node takes every key up to this length, even if it has to escape each byte.
    private const int SafeKeyBytes = 2700;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private readonly ConnectionMultiplexer _connection;
    private readonly CancellationToken _cancellationToken;
    private Dictionary<string, string> _info = [];

    private RedisClient(ConnectionMultiplexer connection, string name, CancellationToken cancellationToken)
    {
        _connection = connection;
        _cancellationToken = cancellationToken;
        Name = name;
    }

    /// <summary>The role and the address, for messages.</summary>
    public string Name { get; }

    /// <summary>The connections, for a <see cref="ChangedNames"/>.</summary>
    public ConnectionMultiplexer Connection => _connection;

    public bool IsDiststore => Info("server_name") == "diststore";

    /// <summary>Limits the keys that scans return.</summary>
    public string Pattern { get; set; } = "*";

    public Version Version => Version.TryParse(Info("redis_version"), out Version? version) ? version : new(0, 0);

    /// <summary>The history at the time of connecting.</summary>
    public SourceHistory History { get; private set; } = null!;

    public int DatabaseCount { get; private set; }

    /// <summary>True from Redis 7 on. Older servers return only the time that a key has left.</summary>
    public bool HasExactExpiry { get; private set; }

    /// <summary>True if the fields of a hash can expire, as from Redis 7.4 on.</summary>
    public bool HasFieldExpiry { get; private set; }

    /// <summary>Connects, and asks the server what it supports.</summary>
    /// <param name="address">The server.</param>
    /// <param name="role">Its name in messages, such as "source".</param>
    /// <param name="options">The timeout of a call, and the files for TLS.</param>
    /// <param name="cancellationToken">Ends this call and all later ones.</param>
    /// <param name="subscribes">True to open a second connection, for a subscription.</param>
    public static async Task<RedisClient> ConnectAsync(
        RedisAddress address,
        string role,
        DiststoreClientOptions options,
        CancellationToken cancellationToken,
        bool subscribes = false
    )
    {
        string name = $"the {role} {address}";
        ConfigurationOptions configuration = Configure(address, options, subscribes);
        ConnectionMultiplexer connection = await OpenAsync(name, configuration, address.IsKnown, cancellationToken);
        var server = new RedisClient(connection, name, cancellationToken);
        try
        {
            await server.RepeatAsync(server.DescribeAsync);
            return server;
        }
        catch
        {
            await server.DisposeAsync();
            throw;
        }
    }

    /// <summary>Returns a field of INFO as of the time of connecting, or null.</summary>
    public string? Info(string field) => _info.GetValueOrDefault(field);

    /// <summary>Returns a number of INFO, or 0 if the server has none.</summary>
    public long InfoNumber(string field) => long.Parse(Info(field) ?? "0", CultureInfo.InvariantCulture);

    /// <summary>Sends a command before it returns, and completes with the reply.</summary>
    /// <exception cref="ErrorReplyException">The reply is an error.</exception>
    /// <exception cref="CommandFailedException">The server did not answer.</exception>
    public Task<RedisResult> CallAsync(int database, string command, params object[] arguments) =>
        AwaitReplyAsync(command, _connection.GetDatabase(database).ExecuteAsync(command, arguments));

    /// <summary>Waits for a call of the library, and fails as <see cref="CallAsync"/> does.</summary>
    public async Task<T> AwaitReplyAsync<T>(string command, Task<T> reply)
    {
        try
        {
            return await reply.WaitAsync(_cancellationToken);
        }
        catch (RedisServerException exception)
        {
            throw new ErrorReplyException($"{Name} refused {command}: {Failures.MessageOf(exception)}", exception);
        }
        catch (Exception exception) when (exception is RedisConnectionException or RedisTimeoutException)
        {
            string why = exception is RedisTimeoutException ? "within --timeout" : "because the connection broke";
            throw new CommandFailedException(ExitCode.Unavailable, $"{Name} did not answer {command} {why}", exception);
        }
    }

    /// <summary>
    /// Runs a step again while a server is unavailable, for up to <c>--timeout</c> from the first failure.
    /// </summary>
    public async Task RepeatAsync(Func<Task> step)
    {
        Stopwatch? failing = null;
        while (true)
        {
            try
            {
                await step();
                return;
            }
            catch (CommandFailedException failure) when (failure.Code == ExitCode.Unavailable)
            {
                failing ??= Stopwatch.StartNew();
                if (failing.ElapsedMilliseconds >= _connection.TimeoutMilliseconds)
                {
                    string hint = failure.InnerException is RedisTimeoutException ? "" : "; --timeout extends the wait";
                    throw new CommandFailedException(failure.Code, failure.Message + hint, failure);
                }

                await Task.Delay(RetryPause, TimeProvider.System, _cancellationToken);
            }
        }
    }

    /// <inheritdoc cref="RepeatAsync(Func{Task})"/>
    public async Task<T> RepeatAsync<T>(Func<Task<T>> step)
    {
        T result = default!;
        await RepeatAsync(async () =>
        {
            result = await step();
        });
        return result;
    }

    /// <summary>Returns the history that the server has now.</summary>
    public async Task<SourceHistory> ReadHistoryAsync()
    {
        var history = new SourceHistory(await InfoAsync("all"));
        if (IsDiststore && history.Timeline is null)
        {
            throw new CommandFailedException(ExitCode.Unavailable, $"{Name} gets no answer from its primary");
        }

        return history;
    }

    /// <summary>Returns a setting, or null if the server does not tell it. Hosted ones often do not.</summary>
    public async Task<RedisResult?> SettingAsync(string name)
    {
        try
        {
            RedisResult pair = await RepeatAsync(() => CallAsync(0, "CONFIG", "GET", name));
            return pair.Length == 2 ? pair[1] : null;
        }
        catch (ErrorReplyException error) when (error.Is("ERR") || error.Is("NOPERM"))
        {
            return null;
        }
    }

    /// <summary>Returns the server's time in Unix milliseconds.</summary>
    public async Task<long> TimeAsync()
    {
        RedisResult time = await CallAsync(0, "TIME");
        return ((long)time[0] * 1000) + ((long)time[1] / 1000);
    }

    /// <summary>Returns the number of keys of each database that has some.</summary>
    public async Task<SortedDictionary<int, long>> CountKeysAsync()
    {
        // A node leaves the databases out of INFO if the primary is slow.
        IEnumerable<int> databases = Enumerable.Range(0, DatabaseCount);
        if (!IsDiststore)
        {
            databases = await RepeatAsync(UsedDatabasesAsync);
        }

        var counts = new SortedDictionary<int, long>();
        foreach (int database in databases)
        {
            long count = (long)await RepeatAsync(() => CallAsync(database, "DBSIZE"));
            if (count > 0)
            {
                counts[database] = count;
            }
        }

        return counts;
    }

    /// <summary>
    /// Returns the keys of these databases in pages. A key can be in several pages, but only once in each.
    /// </summary>
    public async IAsyncEnumerable<KeyName[]> ScanAsync(IEnumerable<int> databases, string? type = null)
    {
        object[] options = ["MATCH", Pattern, "COUNT", KeysPerScan, .. type is null ? [] : (object[])["TYPE", type]];
        foreach (int database in databases)
        {
            string cursor = "0";
            do
            {
                RedisResult page = await RepeatAsync(() => CallAsync(database, "SCAN", [cursor, .. options]));
                cursor = (string)page[0]!;
                byte[][] names = (byte[][])page[1]!;
                yield return [.. names.DistinctBy(Convert.ToBase64String).Select(name => new KeyName(database, name))];
            } while (cursor != "0");
        }
    }

    /// <summary>Returns whether a key matches <see cref="Pattern"/>.</summary>
    public async Task<bool> HasKeysAsync() =>
        await ScanAsync((await CountKeysAsync()).Keys).AnyAsync(static page => page.Length > 0);

    /// <summary>Returns the reason why the server refuses each command for a key, or null.</summary>
    public async Task<string?> CheckNameAsync(KeyName key)
    {
        if (key.Database >= DatabaseCount)
        {
            return $"{Name} has no database beyond {DatabaseCount - 1}";
        }

        try
        {
            // The limit depends on how a node stores the key, so the node decides.
            if (IsDiststore && key.Bytes.Length > SafeKeyBytes)
            {
                await TypeAsync(key);
            }

            return null;
        }
        catch (ErrorReplyException error) when (error.Is("ERR"))
        {
            return "the key is too long";
        }
    }

    /// <summary>Returns whether a key exists. It takes any name.</summary>
    public async Task<bool> HasAsync(KeyName key) =>
        await CheckNameAsync(key) is null && await TypeAsync(key) != KeyHeader.NoType;

    /// <summary>Deletes a key.</summary>
    public Task UnlinkAsync(KeyName key) => CallAsync(key.Database, "UNLINK", key.Bytes);

    /// <summary>Puts a temporary name into the <see cref="Pattern"/>, which may limit the user too.</summary>
    public string IntoPattern(string name) => Pattern.Contains('*') ? Pattern.Replace("*", name) : Pattern + name;

    /// <summary>Returns whether a key is a stream with consumer groups.</summary>
    public async Task<bool> HasGroupsAsync(KeyName key)
    {
        try
        {
            return (await CallAsync(key.Database, "XINFO", "GROUPS", key.Bytes)).Length > 0;
        }
        catch (ErrorReplyException error) when (error.IsKeyGone)
        {
            return false;
        }
    }

    /// <summary>Returns the type and the expiry time of a key, or null if it does not exist.</summary>
    public async Task<KeyHeader?> HeadAsync(KeyName key)
    {
        const long Never = -1;
        const long Missing = -2;
        Task<string> type = TypeAsync(key);
        Task<RedisResult> expiry = CallAsync(key.Database, HasExactExpiry ? "PEXPIRETIME" : "PTTL", key.Bytes);
        Task<long> origin = HasExactExpiry ? Task.FromResult(0L) : TimeAsync();
        await Task.WhenAll(type, expiry, origin);
        long time = (long)await expiry;
        if (time == Missing || await type == KeyHeader.NoType)
        {
            return null;
        }

        return new KeyHeader(key, await type, time == Never ? null : await origin + time);
    }

    /// <summary>Returns the header of a key with its size, or null if the key does not exist.</summary>
    public async Task<KeyHeader?> HeadWithSizeAsync(KeyName key)
    {
        if (await CheckNameAsync(key) is not null || await HeadAsync(key) is not { } header)
        {
            return null;
        }

        try
        {
            RedisResult size =
                header.Type == "string"
                    ? await CallAsync(key.Database, "STRLEN", key.Bytes)
                    : await CallAsync(key.Database, "MEMORY", "USAGE", key.Bytes);
            return header with { SizeBytes = (long?)size ?? 0 };
        }
        catch (ErrorReplyException error) when (error.Code == ExitCode.Refused)
        {
            // Hosted servers refuse MEMORY. The size is only a hint, so the key counts as large.
            return header with { SizeBytes = PieceReader.PieceBytes + 1 };
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        // Otherwise Ctrl-C would wait for the replies of a server that hangs.
        await _connection.CloseAsync(allowCommandsToComplete: false);
        await _connection.DisposeAsync();
    }

    private static ConfigurationOptions Configure(RedisAddress address, DiststoreClientOptions options, bool subscribes)
    {
        var tls = new SslClientAuthenticationOptions { TargetHost = address.Host };
        TlsFiles.Apply(options, tls);
        int timeout = int.CreateSaturating(options.Timeout.TotalMilliseconds);
        return new ConfigurationOptions
        {
            EndPoints = { { address.Host, address.Port } },
            User = address.User,
            Password = address.Password,
            Ssl = address.UsesTls,
            SslClientAuthenticationOptions = _ => tls,
            ClientName = $"diststore-import-{Guid.NewGuid():N}",
            Protocol = RedisProtocol.Resp2,
            AllowAdmin = true,
            AbortOnConnectFail = true,
            ConnectRetry = 1,
            ConnectTimeout = timeout,
            AsyncTimeout = timeout,
            SyncTimeout = timeout,
            // Otherwise the rest of a value could arrive on a new connection, after a part of it was lost.
            BacklogPolicy = BacklogPolicy.FailFast,
            // The library needs neither a key nor a channel of its own for a single server.
            TieBreaker = "",
            ConfigurationChannel = "",
            CommandMap = subscribes ? CommandMap.Default : CommandMap.Create(["SUBSCRIBE"], available: false),
            ReconnectRetryPolicy = new LinearRetry(1000),
        };
    }

    // Waits for a server that is busy with a script or loads its data, or whose address is known. Any other failure ends
    // at once, as the address is probably wrong.
    private static async Task<ConnectionMultiplexer> OpenAsync(
        string name,
        ConfigurationOptions configuration,
        bool isAddressKnown,
        CancellationToken cancellationToken
    )
    {
        var clock = Stopwatch.StartNew();
        while (true)
        {
            // The library's exception lacks the server's error code, but its log has it.
            var log = new StringWriter();
            try
            {
                return await ConnectionMultiplexer.ConnectAsync(configuration, log).WaitAsync(cancellationToken);
            }
            catch (RedisConnectionException exception)
            {
                string? passingState = log.ToString() switch
                {
                    var text when text.Contains("BUSY ", StringComparison.Ordinal) => "is busy with a script",
                    var text when text.Contains("LOADING ", StringComparison.Ordinal) => "is loading its data",
                    _ => null,
                };
                if (passingState is null && FindLastingFailure(name, exception, isAddressKnown) is { } failure)
                {
                    throw failure;
                }

                if (clock.ElapsedMilliseconds >= configuration.AsyncTimeout)
                {
                    string message = $"{name} {passingState ?? "does not answer"}; --timeout extends the wait";
                    throw new CommandFailedException(ExitCode.Unavailable, message, exception);
                }
            }

            await Task.Delay(RetryPause, TimeProvider.System, cancellationToken);
        }
    }

    private static CommandFailedException? FindLastingFailure(
        string name,
        RedisConnectionException exception,
        bool isAddressKnown
    )
    {
        if (Failures.IsTlsRefusal(exception))
        {
            string reason = Failures.MessageOf(exception.GetBaseException());
            string message = $"TLS with {name} failed: {reason}; --ca-file names the CAs to trust";
            return new CommandFailedException(ExitCode.Unavailable, message, exception);
        }

        if (exception.FailureType == ConnectionFailureType.AuthenticationFailure)
        {
            string message = $"{name} requires a valid password; put it into the address or into a password file";
            return new CommandFailedException(ExitCode.Refused, message, exception);
        }

        if (isAddressKnown)
        {
            return null;
        }

        return new CommandFailedException(
            ExitCode.Unavailable,
            $"{name} does not answer; check the address, and whether the server needs redis:// or rediss://. "
                + "A Sentinel or a Redis in protected mode also refuses the connection",
            exception
        );
    }

    private async Task<string> TypeAsync(KeyName key) => (string)(await CallAsync(key.Database, "TYPE", key.Bytes))!;

    private async Task<int[]> UsedDatabasesAsync() => new SourceHistory(await InfoAsync("keyspace")).UsedDatabases;

    private async Task DescribeAsync()
    {
        _info = await InfoAsync("default");
        if (Info("cluster_enabled") == "1" || Info("redis_mode") == "sentinel")
        {
            throw new CommandFailedException(
                ExitCode.Refused,
                $"{Name} is in cluster mode or is a Sentinel; name a single server that has all keys"
            );
        }

        // Redis reads its files after a start. A new cluster elects its masters at the first command.
        await CallAsync(0, "DBSIZE");
        History = await ReadHistoryAsync();
        int usedCount = History.UsedDatabases.DefaultIfEmpty().Max() + 1;
        DatabaseCount = (int?)await SettingAsync("databases") ?? Math.Max(DefaultDatabaseCount, usedCount);
        HasExactExpiry = await KnowsAsync("PEXPIRETIME");
        HasFieldExpiry = await KnowsAsync("HPTTL");
    }

    // The version does not tell, because Valkey and Diststore report one of Redis for the sake of clients.
    // The command gets no arguments, because the user may have no access to any key that this code could name.
    private async Task<bool> KnowsAsync(string command)
    {
        try
        {
            await CallAsync(0, command);
            return true;
        }
        catch (ErrorReplyException error) when (error.Is("ERR"))
        {
            return error.Is("ERR wrong number");
        }
    }

    private async Task<Dictionary<string, string>> InfoAsync(string section)
    {
        var fields = new Dictionary<string, string>();
        string text = (string)(await CallAsync(0, "INFO", section))!;
        foreach (string line in text.Split("\r\n"))
        {
            if (line.Split(':', 2) is [string name, string value])
            {
                fields[name] = value;
            }
        }

        return fields;
    }
}
