namespace Diststore.Client;

/// <summary>Options of a <see cref="DiststoreClient"/>. The client copies the options when it is created.</summary>
/// <remarks>
/// A client of <c>AddDiststoreClient</c> or <c>AddDiststore</c> follows its configuration in <see cref="Token"/>,
/// <see cref="CaFile"/>, <see cref="CertificateFile"/> and <see cref="KeyFile"/>, unless all its addresses change too.
/// </remarks>
public sealed class DiststoreClientOptions
{
    /// <summary>The maximum number of <see cref="Addresses"/>.</summary>
    public const int MaxAddresses = 64;

    // A call must end before the cluster forgets the call's idempotency key, by default after 10 minutes
    // (Masters:IdempotencyRetention). Otherwise a late retry could apply the write a second time.
    private static readonly TimeSpan MaxTimeout = TimeSpan.FromMinutes(5);

    // The valid range of MaxResponseBytes and MaxChangeBytes.
    private const int MinSizeLimitBytes = 64 * 1024;
    private const int MaxSizeLimitBytes = 1024 * 1024 * 1024;

    // Their default. It holds the longest value that a server can allow, 64 MiB, in Base64.
    private const int DefaultSizeLimitBytes = 96 * 1024 * 1024;

    /// <summary>The addresses of nodes or gateways, such as <c>http://host:8181/path</c>.</summary>
    public IList<Uri> Addresses { get; set; } = [];

    /// <summary>The order in which the addresses are used. The default is random.</summary>
    public AddressOrder AddressOrder { get; set; }

    /// <summary>The bearer token of each request, or null for none.</summary>
    public string? Token { get; set; }

    /// <summary>Returns the bearer token for all attempts of a call, instead of <see cref="Token"/>.</summary>
    public Func<CancellationToken, ValueTask<string?>>? TokenProvider { get; set; }

    /// <summary>The maximum duration of a call including retries, up to 5 minutes. The default is 30 seconds.</summary>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The time to wait for the start of a response before the client tries another address. The default is 2 seconds.
    /// </summary>
    /// <remarks>
    /// With several addresses, the first attempt gets at most half of a call's time. The time limit doubles after each
    /// attempt that times out.
    /// </remarks>
    public TimeSpan AttemptTimeout { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>The time to open a connection, including its TLS handshake. The default is 2 seconds.</summary>
    /// <remarks>
    /// The client opens 16 connections to an address at a time, and this time begins after the wait for that. There is
    /// no such limit if <see cref="ConfigureHandler"/> sets a proxy, a connect callback or a stream filter.
    /// </remarks>
    public TimeSpan ConnectTimeout { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>The delay before the first retry. It doubles with each retry. The default is 50 milliseconds.</summary>
    public TimeSpan FirstRetryDelay { get; set; } = TimeSpan.FromMilliseconds(50);

    /// <summary>The maximum delay between attempts. The default is 1 second.</summary>
    public TimeSpan MaxRetryDelay { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// A watch fails if it receives nothing from any address for this time. The time can be infinite. The default is 5
    /// minutes.
    /// </summary>
    public TimeSpan WatchTimeout { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// The time after which a watch closes a silent connection and tries the next address. The default is 30 seconds.
    /// </summary>
    public TimeSpan WatchIdleTimeout { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>The maximum size of a response in memory. Streams are not limited. The default is 96 MiB.</summary>
    public int MaxResponseBytes { get; set; } = DefaultSizeLimitBytes;

    /// <summary>
    /// The maximum size in bytes of one change in a watch: a line of JSON with the value in Base64. The default is 96
    /// MiB.
    /// </summary>
    public int MaxChangeBytes { get; set; } = DefaultSizeLimitBytes;

    /// <summary>The maximum number of connections per address. Further requests wait. The default is 256.</summary>
    public int MaxConnectionsPerAddress { get; set; } = 256;

    /// <summary>A PEM file with the CAs of the servers' certificates, or null for the CAs of the system.</summary>
    /// <remarks>
    /// If a file of certificates changes, the client reads all of them within a second, and calls
    /// <see cref="ConfigureHandler"/> for a new handler. While a file is invalid, it keeps the previous certificates.
    /// </remarks>
    public string? CaFile { get; set; }

    /// <summary>A PEM file with the client's certificate, for servers that require one.</summary>
    public string? CertificateFile { get; set; }

    /// <summary>
    /// A PEM file with the private key of <see cref="CertificateFile"/>, or null if the certificate file also has the
    /// private key.
    /// </summary>
    public string? KeyFile { get; set; }

    /// <summary>Configures the handler that the client creates, for example with a proxy.</summary>
    /// <remarks>Redirects and cookies stay off. A proxy is used only if set here, not from <c>http_proxy</c>.</remarks>
    public Action<SocketsHttpHandler>? ConfigureHandler { get; set; }

    /// <summary>
    /// Creates the HTTP handler, for tests. The client disposes the handler. The handler must not retry requests.
    /// </summary>
    public Func<HttpMessageHandler>? CreateHandler { get; set; }

    /// <summary>Called before the client retries a call. The callback must not block or throw.</summary>
    public Action<RetryInfo>? OnRetry { get; set; }

#pragma warning disable CA1051 // With native AOT, the configuration binder would warn about a property of this type.
    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider = TimeProvider.System;
#pragma warning restore CA1051

    /// <summary>Returns a random number from 0.0 up to, but not including, 1.0.</summary>
    internal Func<double> RandomSource { get; set; } = Random.Shared.NextDouble;

    /// <summary>Called if a changed file of certificates is invalid, for a client that has no logger.</summary>
    internal Action<Exception>? OnUnusableFiles { get; set; }

    /// <summary>Adds server addresses.</summary>
    /// <exception cref="UriFormatException">An address is not an absolute URI.</exception>
    public DiststoreClientOptions AddAddresses(params ReadOnlySpan<string> addresses)
    {
        foreach (string address in addresses)
        {
            Addresses.Add(new Uri(address, UriKind.Absolute));
        }

        return this;
    }

    /// <summary>Throws if the timeout of a call is out of range.</summary>
    internal static void CheckTimeout(TimeSpan timeout)
    {
        if (timeout <= TimeSpan.Zero || timeout > MaxTimeout)
        {
            throw new ArgumentException(
                $"The timeout of a call must be above zero and at most {MaxTimeout}, but is {timeout}."
            );
        }
    }

    /// <summary>Returns a validated copy.</summary>
    /// <exception cref="ArgumentException">An option is invalid. The message lists all invalid options.</exception>
    internal DiststoreClientOptions CreateValidatedCopy()
    {
        string[] problems = [.. ValidationErrors()];
        if (problems.Length > 0)
        {
            throw new ArgumentException(string.Join(' ', problems));
        }

        var copy = (DiststoreClientOptions)MemberwiseClone();
        copy.Addresses = [.. Addresses];
        return copy;
    }

    /// <summary>Returns true if there are addresses, and none of them is one of these options.</summary>
    internal bool IsOtherCluster(IList<Uri> addresses) =>
        addresses.Count > 0 && !addresses.Any(other => Addresses.Any(own => own.Authority == other.Authority));

    /// <summary>Takes the bearer token and the certificate files of other options, while calls may run.</summary>
    /// <remarks>A missing value changes nothing, because a file of settings is empty while it is rewritten.</remarks>
    internal void CopyCredentialsFrom(DiststoreClientOptions other)
    {
        Token = other.Token ?? Token;
        CaFile = other.CaFile ?? CaFile;
        if (other.CertificateFile is not null)
        {
            CertificateFile = other.CertificateFile;
            KeyFile = other.KeyFile;
        }
    }

    /// <summary>Returns a sentence for each invalid option.</summary>
    internal IEnumerable<string> ValidationErrors()
    {
        if (Addresses.Count is 0 or > MaxAddresses)
        {
            yield return $"{nameof(Addresses)} must have 1 to {MaxAddresses} elements, but has {Addresses.Count}.";
        }

        foreach (Uri address in Addresses.Take(MaxAddresses).Where(static address => !IsValidAddress(address)))
        {
            // The message omits the address's user name and password.
            string shown = address is { IsAbsoluteUri: true }
                ? address.GetComponents(UriComponents.HttpRequestUrl, UriFormat.UriEscaped)
                : $"{address}";
            yield return $"{nameof(Addresses)}: '{shown}' must look like http://host:port, "
                + "without user, query and fragment.";
        }

        foreach (TimeOption time in TimeOptions())
        {
            if (time.Value <= TimeSpan.Zero || time.Value > time.Max)
            {
                yield return $"{time.Name} must be above zero and at most {time.Max}, but is {time.Value}.";
            }
        }

        (string Name, int Value)[] sizes =
        [
            (nameof(MaxResponseBytes), MaxResponseBytes),
            (nameof(MaxChangeBytes), MaxChangeBytes),
        ];
        foreach ((string name, int value) in sizes)
        {
            if (value is < MinSizeLimitBytes or > MaxSizeLimitBytes)
            {
                yield return $"{name} must be {MinSizeLimitBytes} to {MaxSizeLimitBytes} bytes, but is {value}.";
            }
        }

        if (MaxConnectionsPerAddress < 1)
        {
            yield return $"{nameof(MaxConnectionsPerAddress)} must be at least 1, but is {MaxConnectionsPerAddress}.";
        }

        if (Token is not null && !IsValidBearerToken(Token))
        {
            yield return $"{nameof(Token)} must consist of printable ASCII characters without spaces.";
        }

        if (TimeProvider is null)
        {
            yield return $"{nameof(TimeProvider)} must not be null.";
        }
    }

    private IEnumerable<TimeOption> TimeOptions()
    {
        yield return new(nameof(Timeout), Timeout, MaxTimeout);
        yield return new(nameof(AttemptTimeout), AttemptTimeout, MaxTimeout);
        yield return new(nameof(ConnectTimeout), ConnectTimeout, MaxTimeout);
        yield return new(nameof(FirstRetryDelay), FirstRetryDelay, MaxTimeout);
        yield return new(nameof(MaxRetryDelay), MaxRetryDelay, MaxTimeout);
        yield return new(nameof(WatchIdleTimeout), WatchIdleTimeout, MaxTimeout);
        if (WatchTimeout != System.Threading.Timeout.InfiniteTimeSpan)
        {
            yield return new(nameof(WatchTimeout), WatchTimeout, TimeSpan.FromDays(1));
        }
    }

    private static bool IsValidBearerToken(string token) =>
        token.Length > 0 && token.All(static c => c is > ' ' and <= '~');

    private static bool IsValidAddress(Uri? address) =>
        address is { IsAbsoluteUri: true, UserInfo: "", Query: "", Fragment: "" }
        && (address.Scheme == Uri.UriSchemeHttp || address.Scheme == Uri.UriSchemeHttps);

    private sealed record TimeOption(string Name, TimeSpan Value, TimeSpan Max);
}
