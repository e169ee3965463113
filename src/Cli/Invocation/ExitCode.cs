using Diststore.Cli.Operating;

namespace Diststore.Cli.Invocation;

/// <summary>
/// The exit codes. Scripts depend on them, so their meaning must not change. The command <c>check</c> exits with a
/// <see cref="HealthLevel"/> instead.
/// </summary>
internal static class ExitCode
{
    public const int Success = 0;

    /// <summary>A negative answer: the key does not exist, or a condition does not hold.</summary>
    public const int Negative = 1;

    /// <summary>The command line or an input file is invalid. Nothing was changed.</summary>
    public const int Usage = 2;

    /// <summary>No node could handle the request. Nothing was changed.</summary>
    public const int Unavailable = 3;

    /// <summary>It is unknown whether the request was applied.</summary>
    public const int Unknown = 4;

    /// <summary>
    /// The cluster rejected the request, for example because of the bearer token, a quota or a limit.
    /// </summary>
    public const int Refused = 5;

    /// <summary>A file cannot be read or written.</summary>
    public const int File = 6;

    /// <summary><c>lock</c> has lost its lease while the command ran (EX_UNAVAILABLE).</summary>
    public const int LockLost = 69;

    /// <summary><c>lock --no-wait</c> has found another holder (EX_TEMPFAIL).</summary>
    public const int LockHeld = 75;

    /// <summary>The command of <c>lock</c> or <c>watch</c> exists, but cannot be started; as in a shell.</summary>
    public const int CannotRun = 126;

    /// <summary>That command does not exist.</summary>
    public const int CommandNotFound = 127;

    /// <summary>Interrupted (128 + SIGINT).</summary>
    public const int Interrupted = 130;

    /// <summary>The reader of the output has closed the pipe (128 + SIGPIPE).</summary>
    public const int BrokenPipe = 141;
}
