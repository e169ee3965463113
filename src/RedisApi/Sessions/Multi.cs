namespace Diststore.RedisApi.Sessions;

/// <summary>An open transaction: the commands since MULTI.</summary>
internal sealed class Multi
{
    /// <summary>The commands; null after an error, which aborts the transaction.</summary>
    public List<QueuedCommand>? QueuedCommands { get; private set; } = [];

    public int SizeBytes { get; private set; }

    /// <summary>The approximate memory of the commands without their stored keys, in bytes.</summary>
    public int ArgumentBytes { get; private set; }

    public int KeyCount { get; private set; }

    /// <summary>The database for the keys of the next command. A queued SELECT changes it.</summary>
    public required int Database { get; set; }

    public void Add(QueuedCommand command)
    {
        if (QueuedCommands is not null)
        {
            QueuedCommands.Add(command);
            SizeBytes += command.Data?.SizeBytes ?? command.SizeBytes;
            ArgumentBytes += command.SizeBytes;
            KeyCount += command.Keys.Length;
        }
    }

    public void Abort()
    {
        QueuedCommands = null;
        SizeBytes = 0;
        ArgumentBytes = 0;
        KeyCount = 0;
    }
}
