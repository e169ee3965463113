using System.Numerics;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Strings;

/// <summary>
/// The commands that treat a string as an array of bits. Bit 0 is the highest bit of the first byte. The bits after
/// the end of the string are 0.
/// </summary>
internal static class BitCommands
{
    private const int ByteBits = 8;
    private const int WordBits = 64;

    public static readonly DataCommandSpec[] Specs =
    [
        new("getbit", 3, ReadsValues, GetBit),
        new("setbit", 4, Write | ReadsValues | Grows, SetBit),
        new("bitcount", -2, ReadsValues, CountOnes),
        new("bitpos", -3, ReadsValues, FindBit),
        new("bitop", -4, Write | ReadsValues | Grows | Slow, Combine, new KeySpec(First: 2, KeySpec.ToEnd)),
        new("bitfield", -2, Write | ReadsValues | Grows, static context => EvaluateBitField(context, mayWrite: true)),
        new("bitfield_ro", -2, ReadsValues, static context => EvaluateBitField(context, mayWrite: false)),
    ];

    private static int BitAt(byte[] value, long offset) =>
        offset / ByteBits < value.Length && (value[offset / ByteBits] & MaskOf(offset)) != 0 ? 1 : 0;

    private static int MaskOf(long offset) => 0x80 >> (int)(offset % ByteBits);

    // Returns the 64 bits from an offset on; null unless they are aligned and lie within the range.
    private static ulong? WordAt(byte[] value, long offset, RankRange range)
    {
        bool isWord = offset % WordBits == 0 && offset + WordBits <= range.End;
        return isWord ? BitConverter.ToUInt64(value, (int)(offset / ByteBits)) : null;
    }

    private static long ReadOffset(ReadOnlySpan<byte> argument, int unitBits = 1)
    {
        bool isValid = Numbers.TryParse(argument, out long units) && units >= 0 && units <= uint.MaxValue / unitBits;
        CommandContext.Require(isValid, "ERR bit offset is not an integer or out of range");
        return units * unitBits;
    }

    // Reads the option BYTE or BIT, which may be missing. Returns the bits of that unit.
    private static int ReadUnit(CommandContext context, int index)
    {
        string unit = index < context.Count ? context.OptionAt(index) : "BYTE";
        CommandContext.RequireSyntax(unit is "BYTE" or "BIT");
        return unit == "BYTE" ? ByteBits : 1;
    }

    private static void GetBit(CommandContext context)
    {
        long offset = ReadOffset(context[2]);
        context.Reply.Integer(BitAt(context.StringOf(context.Key) ?? [], offset));
    }

    private static void SetBit(CommandContext context)
    {
        var bit = new Field(ReadOffset(context[2]), Bits: 1, IsSigned: false);
        CommandContext.Require(context[3] is [(byte)'0' or (byte)'1'], "ERR bit is not an integer or out of range");
        byte[] former = context.StringOf(context.Key) ?? [];
        byte[] value = StringCommands.CopyOf(context, former, bit.EndByte);
        bit.WriteTo(value, context.IntegerAt(3));
        if (UpdateIfChanged(context, former, value))
        {
            context.NotifyString("setbit");
        }

        context.Reply.Integer(bit.ReadFrom(former));
    }

    private static bool UpdateIfChanged(CommandContext context, byte[] former, byte[] value)
    {
        bool isChanged = !value.AsSpan().SequenceEqual(former);
        if (isChanged)
        {
            StringCommands.Update(context, value);
        }

        return isChanged;
    }

    // BITCOUNT key [start stop [BYTE|BIT]]
    private static void CountOnes(CommandContext context)
    {
        if (context.StringOf(context.Key) is not { } value)
        {
            context.Reply.Integer(0);
            return;
        }

        CommandContext.RequireSyntax(context.Count is 2 or 4 or 5);
        long start = context.Count > 2 ? context.IntegerAt(2) : 0;
        long stop = context.Count > 2 ? context.IntegerAt(3) : -1;
        int unitBits = ReadUnit(context, index: 4);
        RankRange units = StringCommands.RangeOf(start, stop, (long)value.Length * ByteBits / unitBits);
        var range = new RankRange(units.First * unitBits, units.Count * unitBits);
        long count = 0;
        long offset = range.First;
        while (offset < range.End)
        {
            ulong? word = WordAt(value, offset, range);
            count += word is null ? BitAt(value, offset) : BitOperations.PopCount(word.Value);
            offset += word is null ? 1 : WordBits;
        }

        context.Reply.Integer(count);
    }

    // BITPOS key bit [start [stop [BYTE|BIT]]]
    private static void FindBit(CommandContext context)
    {
        const int NotFound = -1;
        long wanted = context.IntegerAt(2);
        CommandContext.Require(wanted is 0 or 1, "ERR The bit argument must be 1 or 0.");
        if (context.StringOf(context.Key) is not { } value)
        {
            context.Reply.Integer(wanted == 0 ? 0 : NotFound);
            return;
        }

        CommandContext.RequireSyntax(context.Count <= 6);
        bool hasStop = context.Count > 4;
        long start = context.Count > 3 ? context.IntegerAt(3) : 0;
        int unitBits = ReadUnit(context, index: 5);
        long stop = hasStop ? context.IntegerAt(4) : -1;
        long length = (long)value.Length * ByteBits / unitBits;
        var units = RankRange.Of(start, Math.Max(stop, -length), length);
        var range = new RankRange(units.First * unitBits, units.Count * unitBits);
        ulong wordWithoutMatch = wanted == 0 ? ulong.MaxValue : 0;
        long offset = range.First;
        while (offset < range.End && BitAt(value, offset) != wanted)
        {
            offset += WordAt(value, offset, range) == wordWithoutMatch ? WordBits : 1;
        }

        // Without a stop, the zeros after the string count too.
        bool findsZeroAfterEnd = wanted == 0 && !hasStop && range.Count > 0;
        context.Reply.Integer(offset < range.End || findsZeroAfterEnd ? offset : NotFound);
    }

    // BITOP operation target source...
    private static void Combine(CommandContext context)
    {
        string operation = context.OptionAt(1);
        Func<int, int, int> combine = operation switch
        {
            "AND" => static (left, right) => left & right,
            "OR" => static (left, right) => left | right,
            "XOR" => static (left, right) => left ^ right,
            "NOT" => static (_, right) => ~right,
            _ => throw new CommandException(Errors.Syntax),
        };
        CommandContext.Require(
            operation != "NOT" || context.Count == 4,
            "ERR BITOP NOT must be called with a single source key."
        );
        byte[][] sources = [.. context.Command.Keys.Skip(1).Select(key => context.StringOf(key) ?? [])];
        byte[] result = new byte[sources.Max(static source => source.Length)];
        if (operation == "AND")
        {
            Array.Fill(result, byte.MaxValue);
        }

        foreach (byte[] source in sources)
        {
            context.Keys.CountWork(result.Length);
            for (int i = 0; i < result.Length; i++)
            {
                result[i] = (byte)combine(result[i], i < source.Length ? source[i] : 0);
            }
        }

        if (result.Length == 0)
        {
            context.Keys.DeleteAndNotify(context.Key);
        }
        else
        {
            StringCommands.Replace(context, context.Key, result);
        }

        context.Reply.Integer(result.Length);
    }

    // BITFIELD key [GET type offset | SET type offset number | INCRBY type offset number | OVERFLOW WRAP|SAT|FAIL]...
    private static void EvaluateBitField(CommandContext context, bool mayWrite)
    {
        List<FieldOperation> operations = ReadOperations(context);
        long writtenEnd = operations
            .Where(static operation => operation.Name != "GET")
            .Select(static operation => operation.Field.EndByte)
            .DefaultIfEmpty()
            .Max();
        CommandContext.Require(mayWrite || writtenEnd == 0, "ERR BITFIELD_RO only supports the GET subcommand");
        byte[] former = context.StringOf(context.Key) ?? [];
        byte[] value = writtenEnd == 0 ? former : StringCommands.CopyOf(context, former, writtenEnd);
        context.Reply.Array(operations.Count);
        bool hasEvent = false; // as in Redis, each operation counts, even if a later one reverts it
        foreach (FieldOperation operation in operations)
        {
            long before = operation.Field.ReadFrom(value);
            if (operation.ApplyTo(value) is { } number)
            {
                hasEvent |=
                    operation.Name != "GET"
                    && (value.Length > former.Length || operation.Field.ReadFrom(value) != before);
                context.Reply.Integer(number);
            }
            else
            {
                context.Reply.Null();
            }
        }

        UpdateIfChanged(context, former, value);
        if (hasEvent)
        {
            context.NotifyString("setbit");
        }
    }

    private static List<FieldOperation> ReadOperations(CommandContext context)
    {
        var operations = new List<FieldOperation>();
        string overflow = "WRAP";
        int at = 2;
        while (at < context.Count)
        {
            string name = context.OptionAt(at);
            int arguments = name switch
            {
                "OVERFLOW" => 1,
                "GET" => 2,
                "SET" or "INCRBY" => 3,
                _ => throw new CommandException(Errors.Syntax),
            };
            CommandContext.RequireSyntax(at + arguments < context.Count);
            if (name == "OVERFLOW")
            {
                overflow = context.OptionAt(at + 1);
                CommandContext.Require(overflow is "WRAP" or "SAT" or "FAIL", "ERR Invalid OVERFLOW type specified");
            }
            else
            {
                var field = Field.Parse(context[at + 1], context[at + 2]);
                long number = name == "GET" ? 0 : context.IntegerAt(at + 3);
                operations.Add(new FieldOperation(name, field, number, overflow));
            }

            at += 1 + arguments;
        }

        return operations;
    }

    // An integer within a string. Its highest bit comes first.
    private readonly record struct Field(long Offset, int Bits, bool IsSigned)
    {
        public long Max => long.MaxValue >> (WordBits - Bits - (IsSigned ? 0 : 1));

        public long Min => IsSigned ? -Max - 1 : 0;

        public long EndByte => (Offset + Bits + ByteBits - 1) / ByteBits;

        // A type is like i16 or u8. The offset #3 stands for three times the width.
        public static Field Parse(byte[] type, byte[] offset)
        {
            bool isSigned = type is [(byte)'i', ..];
            long bits = 0;
            bool hasWidth = type is [(byte)'i' or (byte)'u', ..] && Numbers.TryParse(type.AsSpan(1), out bits);
            CommandContext.Require(
                hasWidth && bits > 0 && bits <= (isSigned ? WordBits : WordBits - 1),
                "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
            );
            long first = offset is [(byte)'#', ..] ? ReadOffset(offset.AsSpan(1), (int)bits) : ReadOffset(offset);
            return new Field(first, (int)bits, isSigned);
        }

        public long ReadFrom(byte[] value)
        {
            long number = IsSigned ? -BitAt(value, Offset) : 0; // a negative number begins with ones
            for (int i = 0; i < Bits; i++)
            {
                number = (number << 1) | (long)BitAt(value, Offset + i);
            }

            return number;
        }

        // Writes only the lowest bits, so a number outside of the field's range wraps around.
        public void WriteTo(byte[] value, long number)
        {
            for (int i = 0; i < Bits; i++)
            {
                long offset = Offset + Bits - 1 - i;
                if (BitAt(value, offset) != ((number >> i) & 1))
                {
                    value[offset / ByteBits] ^= (byte)MaskOf(offset);
                }
            }
        }
    }

    private readonly record struct FieldOperation(string Name, Field Field, long Number, string Overflow)
    {
        // Returns the former number for GET and SET, and the new one for INCRBY; null if an overflow fails.
        public long? ApplyTo(byte[] value)
        {
            long former = Field.ReadFrom(value);
            Int128 wanted = Name switch
            {
                "SET" when Field.IsSigned => Number,
                "SET" => (ulong)Number, // as in Redis, a negative number is too large
                _ => (Int128)former + Number,
            };
            var saturated = Int128.Clamp(wanted, Field.Min, Field.Max);
            if (Overflow == "FAIL" && saturated != wanted)
            {
                return null;
            }

            if (Name != "GET")
            {
                Field.WriteTo(value, (long)(Overflow == "SAT" ? saturated : wanted));
            }

            return Name == "SET" ? former : Field.ReadFrom(value);
        }
    }
}
