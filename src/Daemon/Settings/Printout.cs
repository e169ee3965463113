namespace Diststore.Settings;

/// <summary>Information that a program prints for scripts and packages instead of running.</summary>
public static class Printout
{
    /// <summary>The argument that prints <see cref="CommonSettings.NameAndUrl"/>.</summary>
    public const string WhereArgument = "--where";

    /// <summary>Returns the requested text, or <see langword="null"/> if the program should run.</summary>
    /// <typeparam name="T">The program's settings.</typeparam>
    /// <param name="arguments">The command line.</param>
    /// <param name="table">Every setting that the program takes.</param>
    /// <param name="read">Reads the program's settings.</param>
    /// <exception cref="ConfigurationException">An argument or a setting is invalid.</exception>
    public static string? Of<T>(IReadOnlyList<string> arguments, IReadOnlyList<Setting<T>> table, Func<string[], T> read)
        where T : CommonSettings, new()
    {
        ArgumentNullException.ThrowIfNull(read);
        return arguments.Contains(ExampleFile.Argument) ? ExampleFile.Text(table, arguments)
            : arguments.Contains(WhereArgument) ? read([.. arguments.Where(static argument => argument != WhereArgument)]).NameAndUrl
            : null;
    }
}
