using Diststore.Cli.Invocation;
using Diststore.Storage.Files;

namespace Diststore.Cli.Transfer;

/// <summary>Lets one command at a time work in a folder.</summary>
internal static class LockFile
{
    /// <summary>Locks a file until the result is disposed, or this process ends.</summary>
    /// <exception cref="CommandFailedException">Another process has the lock.</exception>
    public static IDisposable Take(string path)
    {
        try
        {
            return DurableFiles.OpenPrivate(path, FileMode.OpenOrCreate, FileShare.None, FileOptions.DeleteOnClose);
        }
        catch (IOException exception) when (File.Exists(path))
        {
            throw new CommandFailedException(
                ExitCode.File,
                $"cannot lock {Path.GetDirectoryName(path)}. If another command is changing it, try again when that "
                    + $"one has ended: {Failures.MessageOf(exception)}",
                exception
            );
        }
    }
}
