using Diststore.Core.Model.Commands;

namespace Diststore.Tests.Common.Redis;

/// <summary>Begins a flush by pages whose task is due only after an hour. So all its keys stay in the store.</summary>
internal sealed record HeldFlush(string Prefix) : StoreCommand
{
    public override bool IsValid => true;

    public CommandRequest Request =>
        new([
            [this],
        ]);

    public override byte[] Evaluate(KeySpace keys)
    {
        long sequence = PendingFlushes.Add(new PrefixDeletion([Prefix], SparedKeys.None), keys);
        keys.Put(PendingFlushes.Key, keys.ValueOf(PendingFlushes.Key)!, expiresAt: keys.Now.AddHours(1));
        return BitConverter.GetBytes(sequence);
    }
}
