using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Cli.Invocation;

/// <summary>The input and output of a command: the standard streams, or those of a test.</summary>
internal sealed class Terminal(Stream input, Stream output, TextWriter text, TextWriter error) : IDisposable
{
    private const int StandardOutputDescriptor = 1;

    /// <summary>Standard input.</summary>
    public Stream Input { get; } = input;

    /// <summary>
    /// Standard output as bytes. Flush <see cref="Text"/> before writing here, because <see cref="Text"/> buffers its
    /// output to this same stream.
    /// </summary>
    public Stream Output { get; } = output;

    /// <summary>Standard output as UTF-8 text.</summary>
    public TextWriter Text { get; } = WithLineFeeds(text);

    /// <summary>Standard error, for errors, prompts and progress.</summary>
    public TextWriter Error { get; } = WithLineFeeds(error);

    /// <summary>Indicates whether standard input is interactive, so that the user can answer a prompt.</summary>
    public bool CanPrompt { get; init; }

    /// <summary>Indicates whether standard output goes to the user's screen, and not to a file or a pipe.</summary>
    public bool IsOutputTerminal { get; init; }

    /// <summary>Indicates whether standard error goes to the user's screen, and not to a file or a pipe.</summary>
    public bool IsErrorTerminal { get; init; }

    /// <summary>True for the standard streams of the process, false for the streams of a test.</summary>
    public bool IsProcessConsole { get; init; }

    /// <summary>Returns an environment variable, or null.</summary>
    public Func<string, string?> Variables { get; init; } = static _ => null;

    /// <summary>Creates a terminal from the standard streams.</summary>
    public static Terminal FromConsole()
    {
        if (OperatingSystem.IsWindows() && !Console.IsOutputRedirected)
        {
            // Otherwise the console would show the bytes of UTF-8 as characters of its own code page.
            Console.OutputEncoding = Encoding.UTF8;
        }

        Stream output = StandardOutput();
        return new Terminal(
            new CancelableInputStream(Console.OpenStandardInput()),
            output,
            new StreamWriter(output, bufferSize: 16 * 1024) { AutoFlush = !Console.IsOutputRedirected },
            new StreamWriter(Console.OpenStandardError()) { AutoFlush = true }
        )
        {
            CanPrompt = !Console.IsInputRedirected,
            IsOutputTerminal = !Console.IsOutputRedirected,
            IsErrorTerminal = !Console.IsErrorRedirected,
            IsProcessConsole = true,
            Variables = Environment.GetEnvironmentVariable,
        };
    }

    /// <summary>Returns an environment variable, or null if it is missing or empty.</summary>
    public string? GetVariable(string name) => Variables(name) is { Length: > 0 } value ? value : null;

    /// <summary>Writes a line to standard error. The sentence may quote a server, a file or a key.</summary>
    public void Report(string sentence) =>
        Error.WriteLine($"diststore: {EscapedText.ForTerminal(sentence.ReplaceLineEndings(" "))}");

    /// <summary>
    /// Returns standard input. If standard input is interactive, first prints a hint that names the expected content,
    /// such as "the value".
    /// </summary>
    public Stream OpenInput(string contentName)
    {
        if (CanPrompt)
        {
            string keys = OperatingSystem.IsWindows() ? "Ctrl-Z and Enter" : "Ctrl-D";
            Error.WriteLine($"Reading {contentName} from standard input. End it with {keys}.");
        }

        return Input;
    }

    /// <summary>Asks on standard error and returns the answer, or null at the end of the input.</summary>
    public async Task<string?> PromptAsync(string question, CancellationToken cancellationToken)
    {
        await Error.WriteAsync($"{question} ");
        using var reader = new StreamReader(Input, leaveOpen: true);
        return await reader.ReadLineAsync(cancellationToken);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        try
        {
            Text.Dispose();
        }
        catch (IOException)
        {
            // The program that reads the output has closed the pipe, as "head" does.
        }

        Error.Dispose();
        Input.Dispose();
    }

    // Lines end alike on all systems. Otherwise "diststore keys | xargs" on Windows would add a CR to each key.
    private static TextWriter WithLineFeeds(TextWriter writer)
    {
        writer.NewLine = "\n";
        return writer;
    }

    // Console's stream ignores writes to a closed pipe, so "diststore watch | head" would never end. A pipe therefore
    // gets a FileStream, which throws on such a write. Output to a file keeps Console's stream: a FileStream tracks its
    // own offset, and would overwrite what other processes append to the file.
    private static Stream StandardOutput()
    {
        if (OperatingSystem.IsWindows() || !Console.IsOutputRedirected)
        {
            return Console.OpenStandardOutput();
        }

        var stream = new FileStream(
            new SafeFileHandle(StandardOutputDescriptor, ownsHandle: false),
            FileAccess.Write,
            bufferSize: 0
        );
        bool isPipe = !stream.CanSeek;
        if (isPipe)
        {
            return stream;
        }

        stream.Dispose();
        return Console.OpenStandardOutput();
    }
}
