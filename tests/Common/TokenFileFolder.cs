using System.Security.Cryptography;
using System.Text;

namespace Diststore.Tests.Common;

/// <summary>A file of access tokens in a folder of its own.</summary>
internal sealed class TokenFileFolder : IDisposable
{
    private readonly TempDirectory _folder = new();

    /// <summary>Writes the first one.</summary>
    public TokenFileFolder(params string[] lines) => Replace(lines);

    public string File => _folder["tokens"];

    /// <summary>A line as docs/reference/operations.md has one made.</summary>
    public static string Line(string name, string role, string token) =>
        $"{name} {role} {Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(token)))}";

    /// <summary>Puts another file in its place, as old as the last one.</summary>
    public void Replace(params string[] lines)
    {
        string next = File + ".next";
        System.IO.File.WriteAllLines(next, lines);
        if (!OperatingSystem.IsWindows())
        {
            System.IO.File.SetUnixFileMode(next, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        }

        System.IO.File.SetLastWriteTimeUtc(next, DateTime.UnixEpoch);
        System.IO.File.Move(next, File, overwrite: true);
    }

    public void Dispose() => _folder.Dispose();
}
