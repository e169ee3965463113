using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Streams;

/// <summary>Writes the parts of the replies for streams.</summary>
internal static class StreamReplies
{
    extension(RespWriter reply)
    {
        public void Id(UInt128 id) => reply.Bulk(id.ToText());

        /// <summary>Writes a name in a map. Returns the writer, for the value.</summary>
        public RespWriter Named(string name)
        {
            reply.Bulk(name);
            return reply;
        }

        public void IntegerOrNull(long? number)
        {
            if (number is null)
            {
                reply.Null();
            }
            else
            {
                reply.Integer(number.Value);
            }
        }

        /// <summary>Writes an entry with its fields and values, or a null reply.</summary>
        public void Entry(StreamRecord? entry)
        {
            if (entry is null)
            {
                reply.Null();
                return;
            }

            reply.Array(2);
            reply.Id(entry.Id);
            reply.Array(entry.Parts.Count);
            entry.Parts.ForEach(part => reply.Bulk(part.Span));
        }

        /// <summary>
        /// Writes an array and returns its length. The records are never collected, so the limit of the reply bounds
        /// the memory.
        /// </summary>
        public long Records(IEnumerable<StreamRecord> records, Action<StreamRecord> write)
        {
            int start = reply.Length;
            long count = 0;
            foreach (StreamRecord record in records)
            {
                write(record);
                count++;
            }

            reply.InsertAt(start, () => reply.Array(count));
            return count;
        }

        /// <summary>Inserts a header that is known only after the bytes after it were written.</summary>
        public void InsertAt(int position, Action writeHeader)
        {
            byte[] tail = reply.Written[position..].ToArray();
            reply.Truncate(position);
            writeHeader();
            reply.Raw(tail);
        }
    }
}
