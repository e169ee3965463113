using Xunit.Runner.InProc.SystemConsole;

namespace Diststore.Storage.Tests;

internal static class Program
{
    public static async Task<int> Main(string[] args)
    {
        if (args is ["restore", string folder, string file])
        {
            await using FileStream backup = File.OpenRead(file);
            RocksStore.Restore(backup, TestFolder.OptionsOf(folder));
            return 0;
        }

        if (args is ["open", string stopped])
        {
            await RocksStore.Open(TestFolder.OptionsOf(stopped)).DisposeAsync();
            return 0;
        }

        if (args is ["script", string data, string copy])
        {
            await new Redo.PowerCutScript().RunAsync(data, copy);
            return 0;
        }

        if (args is not ["crash", string path, string seed])
        {
            return await ConsoleRunner.Run(args);
        }

        await CrashWriter.RunAsync(path, int.Parse(seed));
        return 0;
    }
}
