using System.Globalization;
using Diststore.Server.Settings;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Console;
using Microsoft.Extensions.Options;

namespace Diststore.Server.Hosting;

/// <summary>
/// The console logger of the process. All hosts share one logger provider, because each provider has a queue and a
/// thread. If the output is blocked, that thread outlives its host. With a provider for each host, each restart of a
/// node would then leak a thread. Thread-safe.
/// </summary>
public sealed partial class ConsoleLog : IDisposable
{
    private static readonly TimeSpan ErrorTimeout = TimeSpan.FromSeconds(1);

    private readonly IConfiguration _settings;
    private readonly LogLevel _level;
    private readonly ServiceProvider _services;
    private readonly ILoggerProvider _provider;

    /// <summary>
    /// Starts the logger. Dispose the logger after all hosts. Disposing writes the entries that are still queued, up to
    /// a timeout.
    /// </summary>
    /// <param name="configuration">The configuration, whose section <c>Logging</c> overrides all defaults.</param>
    /// <param name="level">The default level of Diststore's own categories.</param>
    /// <exception cref="ConfigurationException">A setting of the section is invalid.</exception>
    public ConsoleLog(IConfiguration configuration, LogLevel level = LogLevel.Information)
    {
        CheckTimestampFormat(configuration);
        _settings = configuration.GetSection("Logging");
        _level = level;
        var services = new ServiceCollection();
        AddDefaultOptions(services);
        services.AddLogging(logging => logging.AddConfiguration(_settings).AddConsole());
        _services = services.BuildServiceProvider();
        try
        {
            _ = _services.GetRequiredService<ILoggerFactory>(); // throws if a log level is invalid
            _provider = _services.GetRequiredService<ILoggerProvider>();
        }
        catch (Exception exception) when (exception is InvalidOperationException or ArgumentException)
        {
            _services.Dispose();
            throw new ConfigurationException($"A setting below Logging is invalid: {exception.Message}");
        }
    }

    /// <summary>Writes a last message to standard error. Gives up if an output is blocked or full.</summary>
    public static async Task PrintErrorAsync(string text)
    {
        Task printing = Task.Run(() => Console.Error.WriteLine(text));
        await printing.WaitAsync(ErrorTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Makes a host log to the console.</summary>
    public ILoggingBuilder AddTo(ILoggingBuilder logging) =>
        logging.AddDefaultLevels(_level).AddConfiguration(_settings).AddProvider(_provider);

    /// <summary>
    /// Prints a text for people, and does not wait for the output. If the log's format is JSON, the text is written as
    /// a log entry.
    /// </summary>
    public void PrintBanner(string text)
    {
        string? formatter = _services.GetRequiredService<IOptions<ConsoleLoggerOptions>>().Value.FormatterName;
        if (ConsoleFormatterNames.Json.Equals(formatter, StringComparison.OrdinalIgnoreCase))
        {
            LogBanner(_provider.CreateLogger(nameof(Diststore)), text);
            return;
        }

        _ = Task.Run(() => Console.WriteLine(text));
    }

    /// <inheritdoc/>
    public void Dispose() => _services.Dispose();

    // The formatters do not check this setting. They would throw when they write the first entry.
    private static void CheckTimestampFormat(IConfiguration configuration)
    {
        const string Setting = "Logging:Console:FormatterOptions:TimestampFormat";
        try
        {
            _ = DateTimeOffset.UnixEpoch.ToString(configuration[Setting], CultureInfo.InvariantCulture);
        }
        catch (FormatException)
        {
            throw new ConfigurationException(
                $"{Setting} is invalid. It takes a .NET format for dates and times, such as HH:mm:ss."
            );
        }
    }

    private static void AddDefaultOptions(IServiceCollection services)
    {
        services.Configure<ConsoleLoggerOptions>(static console =>
        {
            console.FormatterName = ConsoleFormatterNames.Simple;

            // If the queue is full, new entries are dropped. Otherwise a blocked output would stop the node.
            console.QueueFullMode = ConsoleLoggerQueueFullMode.DropWrite;
        });
        services.Configure<SimpleConsoleFormatterOptions>(static simple =>
        {
            simple.SingleLine = true;
            simple.TimestampFormat = "yyyy-MM-dd HH:mm:ss.fff ";
        });
        services.Configure<JsonConsoleFormatterOptions>(static json =>
        {
            json.UseUtcTimestamp = true;
            json.TimestampFormat = "O";
        });
    }

    [LoggerMessage(0, LogLevel.Information, "{Text}")]
    private static partial void LogBanner(ILogger logger, string text);
}
