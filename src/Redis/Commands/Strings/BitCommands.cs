using System.Numerics;
using System.Runtime.InteropServices;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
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
        new("getbit", 3, ReadsPart, GetBit),
        new("setbit", 4, Write | ReadsValues | Grows, SetBit),
        new("bitcount", -2, ReadsPart, CountOnes),
        new("bitpos", -3, ReadsPart, FindBit),
        new("bitop", -4, Write | ReadsValues | Grows | Slow, Combine, new KeySpec(First: 2, KeySpec.ToEnd)),
        new("bitfield", -2, Write | ReadsValues | Grows, static context => EvaluateBitField(context, mayWrite: true)),
        new("bitfield_ro", -2, ReadsPart, static context => EvaluateBitField(context, mayWrite: false)),
    ];

    private static int BitAt(ReadOnlySpan<byte> value, long offset) =>
        offset / ByteBits < value.Length && (value[(int)(offset / ByteBits)] & MaskOf(offset)) != 0 ? 1 : 0;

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
        var bit = new Field(ReadOffset(context[2]), Bits: 1, IsSigned: false);
        context.Reply.Integer(bit.Read(context));
    }

    private static void SetBit(CommandContext context)
    {
        var bit = new Field(ReadOffset(context[2]), Bits: 1, IsSigned: false);
        CommandContext.Require(context[3] is [(byte)'0' or (byte)'1'], "ERR bit is not an integer or out of range");
        long former = bit.Read(context);
        if (bit.Write(context, context.IntegerAt(3)))
        {
            context.NotifyString("setbit");
        }

        context.Reply.Integer(former);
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

        // The whole words in the middle, and the single bits before and after them.
        long wordsBegin = Math.Min((range.First + WordBits - 1) / WordBits * WordBits, range.End);
        long wordsEnd = Math.Max(range.End / WordBits * WordBits, wordsBegin);
        ReadOnlySpan<byte> words = value.AsSpan(
            (int)(wordsBegin / ByteBits),
            (int)((wordsEnd - wordsBegin) / ByteBits)
        );
        long count = CountEachBit(value, range.First, wordsBegin) + CountEachBit(value, wordsEnd, range.End);
        foreach (ulong word in MemoryMarshal.Cast<byte, ulong>(words))
        {
            count += BitOperations.PopCount(word);
        }

        context.Reply.Integer(count);
    }

    private static long CountEachBit(byte[] value, long first, long end)
    {
        long count = 0;
        for (long offset = first; offset < end; offset++)
        {
            count += BitAt(value, offset);
        }

        return count;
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
        CommandContext.RequireSyntax(operation is "AND" or "OR" or "XOR" or "NOT");
        CommandContext.Require(
            operation != "NOT" || context.Count == 4,
            "ERR BITOP NOT must be called with a single source key."
        );
        byte[][] sources = [.. context.Command.Keys.Skip(1).Select(key => context.StringOf(key) ?? [])];
        byte[] result = new byte[sources.Max(static source => source.Length)];
        if (operation is "AND" or "NOT")
        {
            Array.Fill(result, byte.MaxValue); // NOT is then an XOR
        }

        foreach (byte[] source in sources)
        {
            context.Keys.CountWork(result.Length);
            int wordBytes = source.Length / sizeof(ulong) * sizeof(ulong);
            Combine(
                operation,
                MemoryMarshal.Cast<byte, ulong>(result.AsSpan()),
                MemoryMarshal.Cast<byte, ulong>(source)
            );
            Combine<byte>(operation, result.AsSpan(wordBytes), source.AsSpan(wordBytes));
            if (operation == "AND")
            {
                result.AsSpan(source.Length).Clear();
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

    private static void Combine<T>(string operation, Span<T> result, ReadOnlySpan<T> source)
        where T : IBitwiseOperators<T, T, T>
    {
        char letter = operation[0];
        for (int i = 0; i < source.Length; i++)
        {
            result[i] = letter switch
            {
                'A' => result[i] & source[i],
                'O' => result[i] | source[i],
                _ => result[i] ^ source[i],
            };
        }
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

        // As in Redis, the string grows even if an operation fails.
        bool hasGrown = writtenEnd > StringCommands.LengthOf(context);
        if (hasGrown)
        {
            StringCommands.Overwrite(context, writtenEnd, bytes: []);
        }

        context.Reply.Array(operations.Count);
        bool hasEvent = false; // as in Redis, each operation counts, even if a later one reverts it
        foreach (FieldOperation operation in operations)
        {
            long former = operation.Field.Read(context);
            if (operation.Name == "GET")
            {
                context.Reply.Integer(former);
            }
            else if (operation.ResultFor(former) is { } number)
            {
                bool hasChanged = operation.Field.Write(context, number);
                hasEvent |= hasChanged || hasGrown;
                context.Reply.Integer(operation.Name == "SET" ? former : operation.Field.Read(context));
            }
            else
            {
                context.Reply.Null();
            }
        }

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

        private long FirstByte => Offset / ByteBits;

        private int FirstBit => (int)(Offset % ByteBits); // within the first byte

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

        public long Read(CommandContext context)
        {
            ReadOnlySpan<byte> bytes = BytesOf(context);
            long number = IsSigned ? -BitAt(bytes, FirstBit) : 0; // a negative number begins with ones
            for (int i = 0; i < Bits; i++)
            {
                number = (number << 1) | (long)BitAt(bytes, FirstBit + i);
            }

            return number;
        }

        // Writes only the lowest bits, so a number outside of the field's range wraps around. Returns false if the
        // string has these bits already.
        public bool Write(CommandContext context, long number)
        {
            ReadOnlySpan<byte> former = BytesOf(context);
            Span<byte> bytes = stackalloc byte[(int)(EndByte - FirstByte)];
            former.CopyTo(bytes);
            for (int i = 0; i < Bits; i++)
            {
                int offset = FirstBit + Bits - 1 - i;
                if (BitAt(bytes, offset) != ((number >> i) & 1))
                {
                    bytes[offset / ByteBits] ^= (byte)MaskOf(offset);
                }
            }

            if (bytes.SequenceEqual(former))
            {
                return false;
            }

            StringCommands.Overwrite(context, FirstByte, bytes);
            return true;
        }

        // Returns the bytes of the first key that have the field, as far as they exist.
        private ReadOnlySpan<byte> BytesOf(CommandContext context)
        {
            CommandContext.Require(context.KindOf(context.Key) == ValueKind.String, Errors.WrongType);
            return context.Keys.PartOf(context.Key, FirstByte, (int)(EndByte - FirstByte));
        }
    }

    private readonly record struct FieldOperation(string Name, Field Field, long Number, string Overflow)
    {
        // Returns the number that SET or INCRBY writes; null if an overflow fails.
        public long? ResultFor(long former)
        {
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

            return (long)(Overflow == "SAT" ? saturated : wanted);
        }
    }
}
