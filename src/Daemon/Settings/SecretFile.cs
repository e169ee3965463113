using System.Text;

namespace Diststore.Settings;

/// <summary>Reads files that hold one secret and nothing else. Error messages never contain the secret.</summary>
internal static class SecretFile
{
    /// <summary>The limit of a secret, in bytes.</summary>
    public const int MaxBytes = 64 * 1024;

    /// <summary>
    /// Returns the secret without a final line end, and a warning if other users can access the file.
    /// </summary>
    /// <param name="setting">The setting that names the file.</param>
    /// <param name="path">The file.</param>
    /// <exception cref="ConfigurationException">The file cannot be read, or is empty or too long.</exception>
    public static (string Secret, string? Warning) Read(string setting, string path)
    {
        byte[] content = new byte[MaxBytes + 1];
        string? problem = SmallFile.Read(path, MaxBytes, content, out int length, out bool isExposed);
        string secret = Encoding.UTF8.GetString(content.AsSpan(0, length));
        secret = secret.EndsWith("\r\n", StringComparison.Ordinal) ? secret[..^2] : secret.EndsWith('\n') ? secret[..^1] : secret;
        problem ??= secret.Length == 0 ? "which is empty" : null;
        return problem is null
            ? (secret, isExposed ? SmallFile.Warning(setting, path) : null)
            : throw new ConfigurationException($"{setting} names {path}, {problem}.");
    }
}
