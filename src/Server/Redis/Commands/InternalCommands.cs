using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Server.Redis.Blocking;
using Diststore.Server.Redis.Collections;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// The commands that a process sends to the primary for its own work. Each has a name of one byte that no client can
/// use.
/// </summary>
internal static class InternalCommands
{
    // These commands get ids and not the keys of rows, so a gateway cannot delete other due rows with them.
    public const byte DeleteReceiptName = 10;
    public const byte FlushReceiptsName = 12;

    private const byte LiteralName = 0;
    private const byte DeleteName = 1;

    private static readonly TimeSpan DueRowRetryPause = TimeSpan.FromMinutes(1);

    /// <summary>Returns a part of a transaction whose reply is known already, such as that of PING.</summary>
    public static Command Literal(byte[] reply)
    {
        byte[] name = [LiteralName];
        return new Command([name, reply], Keys: []);
    }

    /// <summary>Returns a command that deletes stored keys.</summary>
    public static Command Delete(string[] keys) => Of(DeleteName) with { Keys = keys };

    /// <summary>Returns a command without keys.</summary>
    public static Command Of(byte name, params string[] arguments) =>
        new(
            [
                [name],
                .. arguments.Select(Encoding.UTF8.GetBytes),
            ],
            Keys: []
        );

    /// <summary>Evaluates a command and returns true, if it is an internal one.</summary>
    public static bool TryEvaluate(Command command, KeySpace keys, RespWriter reply, int pageBytes)
    {
        if (command.Arguments[0].Length != 1)
        {
            return false;
        }

        switch (command.Arguments[0][0])
        {
            case LiteralName:
                reply.Raw(command.Arguments[1]);
                return true;
            case DeleteName:
                reply.Integer(command.Keys.Count(keys.Delete));
                return true;
            case Command.DueRowName:
                DoOrPostpone(TextAt(1), keys, reply, pageBytes);
                return true;
            case DeleteReceiptName:
                keys.DeleteExisting(Receipts.RowOf(TextAt(1)));
                return true;
            case FlushReceiptsName:
                reply.Raw(Encoding.UTF8.GetBytes(Receipts.FlushStep(keys, TextAt(1), TextAt(2), TextAt(3))));
                return true;
            default:
                return false;
        }

        string TextAt(int index) => Encoding.UTF8.GetString(command.Arguments[index]);
    }

    // A due row that fails again and again, as on a damaged page, must not hold up the other rows and the expiries.
    private static void DoOrPostpone(string dueRow, KeySpace keys, RespWriter reply, int pageBytes)
    {
        if (!InternalKeys.IsDueRow(dueRow) || keys.ValueOf(dueRow) is not { } work)
        {
            return;
        }

        keys.BeginStep();
        try
        {
            DueRows.DoNextStep(keys, dueRow, work, reply, pageBytes);
            keys.EndStep();
        }
        catch (Exception exception)
        {
            keys.UndoStep();
            if (exception is StoreFailedException or ObjectDisposedException)
            {
                throw;
            }

            keys.Put(dueRow, work, expiresAt: keys.Now + DueRowRetryPause);
            reply.Error(exception.Message);
        }
    }
}
