namespace Diststore.Core.Model.Commands;

/// <summary>One evaluation of a command. Thread-safe.</summary>
/// <param name="command">The command.</param>
/// <param name="beganAt">The timestamp at which its evaluation began.</param>
public sealed class RunningCommand(Command command, long beganAt)
{
    private volatile bool _mustStop;
    private volatile bool _isKilled;

    /// <summary>The command.</summary>
    public Command Command => command;

    /// <summary>The timestamp at which its evaluation began.</summary>
    public long BeganAt => beganAt;

    /// <summary>True if a script has stopped because of <see cref="RequestStop"/>.</summary>
    public bool IsKilled => _isKilled;

    /// <summary>Makes a script stop at its next check. It may end by itself before that.</summary>
    public void RequestStop() => _mustStop = true;

    /// <summary>Returns true if the script must stop now. The command then counts as killed.</summary>
    public bool AcceptStop()
    {
        _isKilled = _mustStop;
        return _isKilled;
    }
}
