namespace Diststore.Storage.Files;

/// <summary>
/// Separates files from their other hard links. A folder that was saved by <c>cp -al</c> shares each file with its
/// copy, so a write in place or a lock would reach the copy too. Links are found only on Linux.
/// </summary>
public static class HardLinks
{
    /// <summary>Returns true if a file exists and has another name too.</summary>
    /// <exception cref="IOException">The status of the file cannot be read.</exception>
    public static bool IsShared(string file) =>
        OperatingSystem.IsLinux() && File.Exists(file) && FileStatus.Of(file).Links > 1;

    /// <summary>Replaces a shared file atomically by a copy of its content. Any other file stays.</summary>
    /// <exception cref="IOException">The file is locked, or the copy cannot be written.</exception>
    public static void Unshare(string file)
    {
        if (!IsShared(file))
        {
            return;
        }

        // With this ending, DataDirectory counts the remains of an interrupted attempt among the store's files.
        string copy = file + ".dbtmp";
        File.Delete(copy);
        try
        {
            File.Copy(file, copy);
            using (FileStream written = File.OpenWrite(copy))
            {
                DurableFiles.Fsync(written.SafeFileHandle, copy);
            }

            DurableFiles.Move(copy, file, overwrite: true);
        }
        finally
        {
            File.Delete(copy); // otherwise a copy that has filled the disk would keep it full
        }
    }
}
