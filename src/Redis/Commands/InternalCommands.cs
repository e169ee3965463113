using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands.Collections;

namespace Diststore.Redis.Commands;

// The commands that a process sends to the primary for its own work. No client can name them.

/// <summary>A queued command of a transaction whose reply is known already, such as that of PING.</summary>
[GenerateSerializer, Immutable, Alias("redis.immediatereply")]
internal sealed record ImmediateReply([property: Id(0)] byte[] Reply) : StoreCommand
{
    public override bool IsQuery => true;

    public override int SizeBytes => ArgumentOverheadBytes + Reply.Length;

    public override bool IsValid => Reply is not null;

    public override byte[] Evaluate(KeySpace keys) => Reply;
}

/// <summary>Stores the cluster's flags for keyspace events.</summary>
[GenerateSerializer, Immutable, Alias("redis.seteventflags")]
internal sealed record SetEventFlags([property: Id(0)] KeyEventMask Flags) : StoreCommand
{
    public override bool IsValid => true;

    public override byte[] Evaluate(KeySpace keys)
    {
        keys.SetEventFlags(Flags);
        return [];
    }
}

/// <summary>Deletes one of the <see cref="UnackedPops"/>, because its client has the elements.</summary>
[GenerateSerializer, Immutable, Alias("redis.ackpop")]
internal sealed record AckPop([property: Id(0)] string Id) : StoreCommand
{
    public override CostClass Cost => CostClass.Light;

    public override bool IsValid => IsValidKey(Id);

    public override byte[] Evaluate(KeySpace keys)
    {
        keys.DeleteExisting(UnackedPops.KeyOf(Id));
        return [];
    }
}

/// <summary>Postpones the requeue of one of the <see cref="UnackedPops"/>, which its process still holds.</summary>
[GenerateSerializer, Immutable, Alias("redis.extendpop")]
internal sealed record ExtendAckDeadline([property: Id(0)] string Id, [property: Id(1)] TimeSpan VisibilityTimeout)
    : StoreCommand
{
    public override bool IsValid => IsValidKey(Id);

    public override byte[] Evaluate(KeySpace keys)
    {
        UnackedPops.Extend(keys, Id, VisibilityTimeout);
        return [];
    }
}
