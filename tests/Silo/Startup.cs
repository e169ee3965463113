using Diststore.Silo.Settings;

namespace Diststore.Silo.Tests;

/// <summary>Reads arguments and settings as <c>diststored</c> does.</summary>
internal static class Startup
{
    public static StartupOptions Read(string[] arguments)
    {
        var command = new SiloCommand();
        return command.Read(command.ParseArguments(arguments));
    }
}
