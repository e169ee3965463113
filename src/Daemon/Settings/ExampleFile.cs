using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;

namespace Diststore.Settings;

/// <summary>
/// Creates a file for <c>--config</c> with all settings. Those without a given value are commented out.
/// </summary>
public static class ExampleFile
{
    /// <summary>The argument that prints the file. The file contains the settings that follow it.</summary>
    public const string Argument = "--example-config";

    private const string Unset = "none";

    // The file is not part of an HTML page, so characters such as '<' stay readable.
    private static readonly JsonSerializerOptions s_plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Returns the text of the file.</summary>
    /// <typeparam name="T">The program's settings.</typeparam>
    /// <param name="table">Every setting that the program takes.</param>
    /// <param name="arguments">The command line.</param>
    /// <exception cref="ConfigurationException">An argument is unknown.</exception>
    public static string Text<T>(IReadOnlyList<Setting<T>> table, IEnumerable<string> arguments)
        where T : new()
    {
        string[] given = [.. arguments.Where(static argument => argument != Argument)];
        CommandLine line = CommandLine.Parse(given, [], [.. table.Select(static setting => setting.Name)]);
        var text = new StringBuilder();
        text.Append(
            $$"""
            // All settings. A commented line shows the default, or "" if there is none. Remove the slashes to set it.
            // The environment ({{CommandLine.Section}}__Http__Port=8181) and the command line
            // (--{{CommandLine.Section}}:Http:Port=8181) override this file.
            // The program reads the file when it starts. An unknown name or an invalid value is an error.
            {
              "{{CommandLine.Section}}": {

            """);
        foreach (IGrouping<string, Setting<T>> section in table.GroupBy(static setting => setting.Name.Split(':')[0]))
        {
            text.Append($"    \"{section.Key}\": {{\n");
            text.AppendJoin('\n', section.Select(setting => Entry(setting, line.Given.GetValueOrDefault($"{CommandLine.Section}:{setting.Name}"))));
            text.Append("    },\n");
        }

        // The categories are .NET's.
        text.Append(
            """
              },
              "Logging": {
                "LogLevel": {
                  // Trace, Debug, Information, Warning, Error, Critical or None, by category.
                  // "Diststore": "Information",
                },
              },
            }
            """);
        return text.ToString();
    }

    private static string Entry<T>(Setting<T> setting, string? given)
        where T : new()
    {
        // Some defaults are descriptions, such as "host name", and not values.
        string value = given ?? (setting.Default != Unset && setting.TryTake(new T(), setting.Default) ? setting.Default : "");
        string json = JsonSerializer.Serialize(value, s_plain);
        return $"""
                  // {setting.Declared.Text}
                  // Takes {setting.Declared.Takes}. Default: {setting.Default}.
                  {(given is null ? "// " : "")}"{setting.Name.Split(':', 2)[1]}": {json},

            """;
    }
}
