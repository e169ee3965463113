using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>A fake <c>diststored</c>, which writes down what it is asked for.</summary>
internal sealed class FakeDaemon : IDisposable
{
    private const string Script = """
        #!/bin/sh
        here=$(dirname "$0")
        echo "$@" >> "$here/asked"
        if [ "$1" = --voters ]; then
            if [ -e "$here/refuses" ]; then
                echo "There would be 2 voters: a:1, b:1. There must be 1, 3 or 5." >&2
                exit 1
            fi

            if [ -e "$here/lost" ]; then
                echo '{"voters":[{"address":"a:1","role":"voter","answers":false}]}'
                exit 0
            fi

            echo '{"voters":[{"address":"a:1","role":"voter","answers":true},{"address":"b:1","role":"none","answers":false}]}'
            exit 0
        fi

        if [ -e "$here/refuses" ]; then
            echo "Nothing was changed: a node is running." >&2
            exit 1
        fi

        for last; do :; done
        if [ "$last" = --dry-run ]; then echo "This changes everything."; else echo "Done."; fi
        """;

    public FakeDaemon()
    {
        Needs.Unix("a shell script");
        Temporary = new TempDirectory();
        File.WriteAllText(Program, Script);
        File.SetUnixFileMode(Program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
    }

    private TempDirectory Temporary { get; }

    public string Folder => Temporary.Path;

    /// <summary>The command lines so far.</summary>
    public string[] Asked =>
        File.Exists(Path.Combine(Folder, "asked")) ? File.ReadAllLines(Path.Combine(Folder, "asked")) : [];

    public string Program => Path.Combine(Folder, "diststored");

    /// <summary>Lets the next requests fail.</summary>
    public void Refuse() => File.WriteAllText(Path.Combine(Folder, "refuses"), "");

    /// <summary>Lets the next requests show a voter that does not answer.</summary>
    public void LoseVoter() => File.WriteAllText(Path.Combine(Folder, "lost"), "");

    public Surroundings Around(string? typed = null) =>
        new() { Typed = typed, Environment = { ["DISTSTORED"] = Program, ["DISTSTORE_GATEWAY"] = Program } };

    public void Dispose() => Temporary.Dispose();
}
