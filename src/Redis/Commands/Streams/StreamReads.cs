using System.Text;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Streams;

/// <summary>
/// XREAD and XREADGROUP. A read with the id <c>&gt;</c> returns fewer entries than a client asks for if these would
/// exceed the limits of a command. Otherwise a worker could fail at each attempt, and never reduce its backlog. All
/// other reads are complete, because a client may take a short reply for the end of the stream.
/// </summary>
internal sealed class StreamReads
{
    /// <summary>The most new entries that a command delivers, or tries to claim. Then one for each stream.</summary>
    public const int MaxDeliveries = 10_000;

    /// <summary>The length of a reply beyond which each further stream delivers one new entry, in bytes.</summary>
    public const int SoftMaxReplyBytes = 4 << 20;

    private readonly CommandContext _context;
    private readonly Dictionary<string, int> _options;
    private readonly int _replyStart;
    private readonly int _keysAt;
    private readonly int _count = int.MaxValue;
    private readonly byte[][] _nextArguments;
    private int _writtenRecords; // of all streams so far

    private StreamReads(CommandContext context, char newEntriesId)
    {
        _context = context;
        _options = FindOptions(context.Arguments);
        _replyStart = context.Reply.Length;
        _nextArguments = [.. context.Arguments];
        if (_options.TryGetValue("BLOCK", out int timeoutAt))
        {
            CommandContext.Require(
                context.Command.Scope is null,
                $"ERR {context.TextAt(0)} command is not allowed with BLOCK option from scripts"
            );
            long timeout = context.IntegerAt(timeoutAt, "ERR timeout is not an integer or out of range");
            CommandContext.Require(timeout >= 0, "ERR timeout is negative");
        }

        if (_options.TryGetValue("COUNT", out int countAt))
        {
            _count = CollectionCommands.LimitOf(Math.Max(0, context.IntegerAt(countAt)));
        }

        CommandContext.RequireSyntax(_options.TryGetValue("STREAMS", out _keysAt) && _keysAt < context.Count);
        CommandContext.Require(
            (context.Count - _keysAt) % 2 == 0,
            $"ERR Unbalanced '{context.Spec.Name}' list of streams: "
                + $"for each stream key an ID or '{newEntriesId}' must be specified."
        );
    }

    /// <summary>The keys are the first half of the arguments after STREAMS.</summary>
    public static KeySpec Keys { get; } =
        KeySpec.FoundBy(static arguments =>
        {
            int first = FindOptions(arguments).GetValueOrDefault("STREAMS", arguments.Length);
            return new KeySpec(first, (arguments.Length - first) / 2);
        });

    private RespWriter Reply => _context.Reply;

    public static BlockSpec? BlockOf(byte[][] arguments)
    {
        // If STREAMS was found, each option before it has its arguments.
        Dictionary<string, int> options = FindOptions(arguments);
        if (!options.ContainsKey("STREAMS") || !options.TryGetValue("BLOCK", out int timeoutAt))
        {
            return null;
        }

        string? waitQueue = options.TryGetValue("GROUP", out int at)
            ? $"group {Encoding.Latin1.GetString(arguments[at])}"
            : null;
        bool isValid = Numbers.TryParse(arguments[timeoutAt], out long timeout) && timeout >= 0;
        return isValid ? new BlockSpec(BlockSpec.TimeoutOf(timeout), waitQueue) : null;
    }

    public static void Read(CommandContext context)
    {
        var reads = new StreamReads(context, '$');
        if (reads._options.Keys.FirstOrDefault(static option => option is "GROUP" or "NOACK") is { } option)
        {
            throw new CommandException(
                $"ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
            );
        }

        reads.WriteStreams(reads.WriteEntries);
    }

    public static void ReadGroup(CommandContext context)
    {
        var reads = new StreamReads(context, '>');
        CommandContext.Require(reads._options.ContainsKey("GROUP"), "ERR Missing GROUP option for XREADGROUP");
        reads.WriteStreams(reads.Deliver);
    }

    // Returns the position after the name of each option. The last option is STREAMS, unless one is wrong.
    private static Dictionary<string, int> FindOptions(byte[][] arguments)
    {
        var positions = new Dictionary<string, int>();
        int at = 1;
        while (at < arguments.Length)
        {
            string option = CommandContext.Option(arguments[at]);
            positions[option] = at + 1;
            at += option switch
            {
                "NOACK" => 1,
                "COUNT" or "BLOCK" => 2,
                "GROUP" => 3,
                _ => arguments.Length,
            };
        }

        return positions;
    }

    // The function gets a key's index and the position of its id. It writes the entries; false omits the stream.
    private void WriteStreams(Func<int, int, bool> write)
    {
        int keyCount = _context.KeyCount;
        int written = 0;
        for (int i = 0; i < keyCount; i++)
        {
            int start = Reply.Length;
            Reply.Raw(Reply.Protocol == 2 ? "*2\r\n"u8 : []);
            Reply.Bulk(_context[_keysAt + i]);
            if (write(i, _keysAt + keyCount + i))
            {
                written++;
            }
            else
            {
                Reply.Truncate(start);
            }
        }

        if (written > 0)
        {
            Action<long> writeHeader = Reply.Protocol == 2 ? Reply.Array : Reply.Map;
            Reply.InsertAt(_replyStart, () => writeHeader(written));
        }
        else if (!_context.TryBlock(_nextArguments))
        {
            Reply.NullArray();
        }
    }

    private bool WriteEntries(int keyIndex, int idAt)
    {
        if (_context.HasWrongTypeAfterWait(keyIndex))
        {
            return false;
        }

        EntryStream stream = _context.OpenStream(keyIndex);
        string idText = _context.OptionAt(idAt);
        CommandContext.Require(
            idText != ">",
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
        );
        UInt128 id = idText == "$" ? stream.LastId : _context.IdAt(idAt);

        // Otherwise the next attempt would resolve "$" again, and skip the entries that have woken it.
        _nextArguments[idAt] = Encoding.ASCII.GetBytes(id.ToText());
        return WriteRecords(stream.Entries.After(id).Take(_count), Reply.Entry);
    }

    private bool Deliver(int keyIndex, int idAt)
    {
        EntryStream stream = _context.OpenStream(keyIndex);
        int groupAt = _options["GROUP"];
        int keyAt = _keysAt + keyIndex;
        ConsumerGroup group = stream.FindGroup(_context[groupAt])
            ?? throw new CommandException($"{_context.NoGroupError(keyAt, groupAt)} in XREADGROUP with GROUP option");
        string idText = _context.OptionAt(idAt);
        CommandContext.Require(
            idText != "$",
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer "
                + "by specifying a proper ID, or use the > ID to get new messages. "
                + "The $ ID would just return an empty result set."
        );

        byte[] consumer = _context[groupAt + 1];
        bool isFound = true;
        group.TouchConsumer(consumer, _context.Now);
        if (idText == ">")
        {
            int count = Math.Clamp(group.MaxDeliveriesTo(consumer) - _writtenRecords, 1, _count);
            isFound = WriteRecords(UntilReplyIsFull(stream.Entries.After(group.LastId).Take(count)), DeliverNew);
        }
        else
        {
            WriteRecords([.. group.PendingOf(consumer).After(_context.IdAt(idAt)).Take(_count)], DeliverAgain);
        }

        group.Save();
        return isFound;

        void DeliverNew(StreamRecord entry)
        {
            Reply.Entry(entry);
            group.Advance(entry.Id);
            if (!_options.ContainsKey("NOACK"))
            {
                group.Assign(entry.Name, consumer, deliveries: 1, _context.Now);
                group.TouchConsumer(consumer, _context.Now, isActive: true);
            }
        }

        void DeliverAgain(StreamRecord pending)
        {
            if (stream.Entries.Find(pending.Name) is { } entry)
            {
                Reply.Entry(entry);
                group.Assign(entry.Name, consumer, pending.Count + 1, _context.Now);
                return;
            }

            Reply.Array(2);
            Reply.Id(pending.Id);
            Reply.NullArray();
        }
    }

    // Returns whether there was a record.
    private bool WriteRecords(IEnumerable<StreamRecord> records, Action<StreamRecord> write)
    {
        int count = (int)Reply.Records(records, write);
        _writtenRecords += count;
        return count > 0;
    }

    // TakeWhile would read one more record, which can be large.
    private IEnumerable<StreamRecord> UntilReplyIsFull(IEnumerable<StreamRecord> records)
    {
        foreach (StreamRecord record in records)
        {
            yield return record;
            if (Reply.Length - _replyStart >= SoftMaxReplyBytes)
            {
                yield break;
            }
        }
    }
}
