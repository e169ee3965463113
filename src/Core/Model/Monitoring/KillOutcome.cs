namespace Diststore.Core.Model.Monitoring;

/// <summary>The outcome of <see cref="KillScripts"/>.</summary>
public enum KillOutcome : byte
{
    /// <summary>The scripts have ended by themselves.</summary>
    NotRunning = 0,

    /// <summary>A script was stopped. If it could write, its result is committed, so it is never sent again.</summary>
    Killed = 1,

    /// <summary>The script may run again, as at the next primary.</summary>
    Unknown = 2,
}
