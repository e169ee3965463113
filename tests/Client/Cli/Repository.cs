namespace Diststore.Client.Tests.Cli;

/// <summary>Paths in the repository.</summary>
internal static class Repository
{
    public static string Root { get; } = FindRoot();

    /// <summary>
    /// The folder of the program <c>diststore</c>. The output folder of the tests lacks some of its files.
    /// </summary>
    public static string ProgramFolder => Path.Combine(Root, "src/Cli/bin", Configuration, "net11.0");

    private static string Configuration => new DirectoryInfo(AppContext.BaseDirectory).Parent!.Name;

    private static string FindRoot()
    {
        string? folder = AppContext.BaseDirectory;
        while (folder is not null && !File.Exists(Path.Combine(folder, "Diststore.Orleans.sln")))
        {
            folder = Path.GetDirectoryName(folder);
        }

        return folder ?? throw new InvalidOperationException("the tests run from a folder outside the repository");
    }
}
