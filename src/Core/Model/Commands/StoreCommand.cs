namespace Diststore.Core.Model.Commands;

/// <summary>A command for a process's own work, which checks and evaluates itself.</summary>
[GenerateSerializer, Immutable, Alias("diststore.storecommand")]
public abstract record StoreCommand : Command
{
    /// <summary>True if the command is well-formed, and a gateway may send it.</summary>
    public abstract bool IsValid { get; }

    /// <summary>Reads and changes the keys, and returns the reply.</summary>
    public abstract byte[] Evaluate(KeySpace keys);
}
