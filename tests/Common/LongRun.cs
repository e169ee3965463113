using System.Globalization;

namespace Diststore.Tests.Common;

/// <summary>Sets the amount of work of a test. Environment variables can raise it.</summary>
internal static class LongRun
{
    /// <summary>Returns the number in an environment variable, or <paramref name="usual"/> if it is not set.</summary>
    public static int Number(string variable, int usual) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text
            ? int.Parse(text, NumberStyles.None, CultureInfo.InvariantCulture)
            : usual;

    /// <summary>Returns the number of inputs of a property test, from <c>DISTSTORE_INPUTS</c> if it is set.</summary>
    public static int Inputs(int usual) => Number("DISTSTORE_INPUTS", usual);
}
