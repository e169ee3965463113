using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>XGROUP and XACK.</summary>
internal static class GroupCommands
{
    public static readonly CommandInfo[] Subcommands =
    [
        new("create", -5, Write, static call => SetPosition(call, isNew: true)),
        new("setid", -5, Write, static call => SetPosition(call, isNew: false)),
        new("destroy", 4, Write, Destroy),
        new("createconsumer", 5, Write, CreateConsumer),
        new("delconsumer", 5, Write, RemoveConsumer),
    ];

    public static void Acknowledge(Call call)
    {
        ConsumerGroup? group = call.OpenStream().FindGroup(call[2]);
        call.ApplyToEach(first: 3, id => group?.Acknowledge(StreamArguments.ReadId(id).ToBytes()) == true);
        group?.Save();
    }

    private static EntryStream Open(Call call, bool mayCreate = false)
    {
        EntryStream stream = call.OpenStream();
        Call.Require(
            stream.Exists || mayCreate,
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the "
                + "MKSTREAM option to create an empty stream automatically."
        );
        return stream;
    }

    private static void SetPosition(Call call, bool isNew)
    {
        bool mayCreate = false;
        long readCount = StreamRow.Unknown;
        for (int i = 5; i < call.Count; i++)
        {
            if (isNew && call.OptionAt(i) == "MKSTREAM")
            {
                mayCreate = true;
                continue;
            }

            Call.Require(call.OptionAt(i) == "ENTRIESREAD", Errors.UnknownSubcommand(call.Arguments));
            i++;
            readCount = call.IntegerAt(i);
            Call.Require(readCount >= StreamRow.Unknown, "ERR value for ENTRIESREAD must be positive or -1");
        }

        EntryStream stream = Open(call, mayCreate);
        ReadOnlyMemory<byte> name = isNew ? call[3] : call.GroupOf(stream).Name;
        UInt128 id = call.OptionAt(4) switch
        {
            "$" => stream.LastId,
            "-" or "+" when !isNew => call.StartAt(4),
            _ => call.IdAt(4),
        };
        Call.Require(!isNew || !stream.Groups.Has(name), "BUSYGROUP Consumer Group name already exists");
        stream.Create();
        stream.Groups.Set(new StreamRow(name, [id.ToBytes()], readCount));
        stream.Save();
        call.Reply.Ok();
    }

    private static void Destroy(Call call)
    {
        ConsumerGroup? group = Open(call).FindGroup(call[3]);
        group?.Destroy();
        call.Reply.Integer(group is not null);
    }

    private static void CreateConsumer(Call call)
    {
        ConsumerGroup group = call.GroupOf(Open(call));
        bool isNew = !group.Consumers.Has(call[4]);
        if (isNew)
        {
            group.NoteAttempt(call[4], call.Now);
            group.Save();
        }

        call.Reply.Integer(isNew);
    }

    private static void RemoveConsumer(Call call)
    {
        ConsumerGroup group = call.GroupOf(Open(call));
        call.Reply.Integer(group.RemoveConsumer(call[4]));
        group.Save();
    }
}
