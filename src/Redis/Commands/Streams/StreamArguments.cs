using System.Globalization;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Streams;

/// <summary>Reads the arguments of the commands for streams.</summary>
internal static class StreamArguments
{
    private const string InvalidId = "ERR Invalid stream ID specified as stream command argument";

    /// <summary>Parses <c>time-sequence</c> or <c>time</c>. Returns null for any other text.</summary>
    public static UInt128? ParseId(ReadOnlySpan<byte> text, ulong missingSequence = 0)
    {
        int dash = text.IndexOf((byte)'-');
        ulong sequence = missingSequence;
        bool hasTime = TryParse(dash < 0 ? text : text[..dash], out ulong time);
        bool hasSequence = dash < 0 || TryParse(text[(dash + 1)..], out sequence);
        return hasTime && hasSequence ? new UInt128(time, sequence) : null;
    }

    public static UInt128 ReadId(ReadOnlySpan<byte> text, ulong missingSequence = 0) =>
        ParseId(text, missingSequence) ?? throw new CommandException(InvalidId);

    extension(CommandContext context)
    {
        public UInt128 IdAt(int index) => ReadId(context[index]);

        /// <summary>Reads the first id of a range.</summary>
        public UInt128 StartAt(int index) => context.BoundAt(index, isEnd: false);

        /// <summary>Reads the last id of a range.</summary>
        public UInt128 EndAt(int index) => context.BoundAt(index, isEnd: true);

        /// <summary>Opens the stream of a key, by default of the first one.</summary>
        public EntryStream OpenStream(int keyIndex = 0) => new(context.Open(keyIndex));

        /// <summary>Opens the group of a command that begins with <c>key group</c>.</summary>
        public ConsumerGroup OpenGroup() =>
            context.OpenStream().FindGroup(context[2])
            ?? throw new CommandException(context.NoGroupError(keyAt: 1, groupAt: 2));

        /// <summary>Opens the group of a subcommand that begins with <c>key group</c>.</summary>
        public ConsumerGroup GroupOf(EntryStream stream) =>
            stream.FindGroup(context[3])
            ?? throw new CommandException(
                $"NOGROUP No such consumer group '{context.TextAt(3)}' for key name '{context.TextAt(2)}'"
            );

        public string NoGroupError(int keyAt, int groupAt) =>
            $"NOGROUP No such key '{context.TextAt(keyAt)}' or consumer group '{context.TextAt(groupAt)}'";

        public string TextAt(int index) => Errors.ToShortText(context[index]);

        private UInt128 BoundAt(int index, bool isEnd)
        {
            ulong missingSequence = isEnd ? ulong.MaxValue : 0;
            switch (context.TextAt(index))
            {
                case "-":
                    return 0;
                case "+":
                    return UInt128.MaxValue;
                case ['(', ..]:
                    UInt128 excluded = ReadId(context[index].AsSpan(1), missingSequence);
                    CommandContext.Require(!isEnd || excluded > 0, "ERR invalid end ID for the interval");
                    CommandContext.Require(
                        isEnd || excluded < UInt128.MaxValue,
                        "ERR invalid start ID for the interval"
                    );
                    return isEnd ? excluded - 1 : excluded + 1;
                default:
                    return ReadId(context[index], missingSequence);
            }
        }
    }

    private static bool TryParse(ReadOnlySpan<byte> text, out ulong number) =>
        ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number);
}
