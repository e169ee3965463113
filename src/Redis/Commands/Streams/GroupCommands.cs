using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Streams;

/// <summary>XGROUP and XACK.</summary>
internal static class GroupCommands
{
    public static readonly DataCommandSpec[] Subcommands =
    [
        new("create", -5, Write, static context => SetPosition(context, isNew: true)),
        new("setid", -5, Write, static context => SetPosition(context, isNew: false)),
        new("destroy", 4, Write, Destroy),
        new("createconsumer", 5, Write, CreateConsumer),
        new("delconsumer", 5, Write, RemoveConsumer),
    ];

    public static void Acknowledge(CommandContext context)
    {
        ConsumerGroup? group = context.OpenStream().FindGroup(context[2]);
        context.ApplyToEach(first: 3, id => group?.Acknowledge(StreamArguments.ReadId(id).ToBytes()) == true);
        group?.Save();
    }

    private static EntryStream Open(CommandContext context, bool mayCreate = false)
    {
        EntryStream stream = context.OpenStream();
        CommandContext.Require(
            stream.Exists || mayCreate,
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the "
                + "MKSTREAM option to create an empty stream automatically."
        );
        return stream;
    }

    private static void SetPosition(CommandContext context, bool isNew)
    {
        bool mayCreate = false;
        long readCount = StreamRecord.Unknown;
        for (int i = 5; i < context.Count; i++)
        {
            if (isNew && context.OptionAt(i) == "MKSTREAM")
            {
                mayCreate = true;
                continue;
            }

            CommandContext.Require(context.OptionAt(i) == "ENTRIESREAD", Errors.UnknownSubcommand(context.Arguments));
            i++;
            readCount = context.IntegerAt(i);
            CommandContext.Require(
                readCount >= StreamRecord.Unknown,
                "ERR value for ENTRIESREAD must be positive or -1"
            );
        }

        EntryStream stream = Open(context, mayCreate);
        ReadOnlyMemory<byte> name = isNew ? context[3] : context.GroupOf(stream).Name;
        UInt128 id = context.OptionAt(4) switch
        {
            "$" => stream.LastId,
            "-" or "+" when !isNew => context.StartAt(4),
            _ => context.IdAt(4),
        };
        CommandContext.Require(!isNew || !stream.Groups.Has(name), "BUSYGROUP Consumer Group name already exists");
        if (isNew)
        {
            stream.RequireRoomForReader();
        }

        stream.Create();
        stream.Groups.Set(new StreamRecord(name, [id.ToBytes()], readCount));
        stream.Save();
        stream.Notify(isNew ? "xgroup-create" : "xgroup-setid"); // also if nothing has changed
        context.Reply.Ok();
    }

    private static void Destroy(CommandContext context)
    {
        ConsumerGroup? group = Open(context).FindGroup(context[3]);
        group?.Destroy();
        context.Reply.Integer(group is not null);
    }

    private static void CreateConsumer(CommandContext context)
    {
        ConsumerGroup group = context.GroupOf(Open(context));
        bool isNew = !group.Consumers.Has(context[4]);
        if (isNew)
        {
            group.TouchConsumer(context[4], context.Now);
            group.Save();
        }

        context.Reply.Integer(isNew);
    }

    private static void RemoveConsumer(CommandContext context)
    {
        ConsumerGroup group = context.GroupOf(Open(context));
        context.Reply.Integer(group.RemoveConsumer(context[4]));
        group.Save();
    }
}
