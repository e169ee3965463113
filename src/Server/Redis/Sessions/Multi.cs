namespace Diststore.Server.Redis.Sessions;

/// <summary>An open transaction: the commands since MULTI.</summary>
internal sealed class Multi
{
    /// <summary>The commands; null after an error, which aborts the transaction.</summary>
    public List<QueuedCommand>? Parts { get; private set; } = [];

    public int SizeBytes { get; private set; }

    public int KeyCount { get; private set; }

    /// <summary>The database for the keys of the next command. A queued SELECT changes it.</summary>
    public required int Database { get; set; }

    public void Add(QueuedCommand part)
    {
        if (Parts is not null)
        {
            Parts.Add(part);
            SizeBytes += part.Data?.SizeBytes ?? part.SizeBytes;
            KeyCount += part.Keys.Length;
        }
    }

    public void Abort()
    {
        Parts = null;
        SizeBytes = 0;
        KeyCount = 0;
    }
}
