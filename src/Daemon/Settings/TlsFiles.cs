namespace Diststore.Settings;

/// <summary>The paths of the files for HTTPS.</summary>
/// <param name="Certificate">The certificate.</param>
/// <param name="Key">Its key.</param>
/// <param name="Authorities">The CAs of clients. If set, clients need a certificate.</param>
public sealed record TlsFiles(string? Certificate, string? Key, string? Authorities)
{
    /// <summary>No certificate.</summary>
    public static readonly TlsFiles None = new(null, null, null);

    /// <summary>Opens the files. Returns <see langword="null"/> if none is set.</summary>
    /// <exception cref="ConfigurationException">A file is missing or invalid.</exception>
    internal CertificateFiles? Open()
    {
        if (this == None)
        {
            return null;
        }

        if (Certificate is null || Key is null)
        {
            throw new ConfigurationException($"{CommandLine.Section}:Https:{(Certificate is null ? "CertificateFile" : "KeyFile")} is missing.");
        }

        try
        {
            SettingFile? authorities = Authorities is null ? null : new("Https:ClientCaFile", Authorities);
            return CertificateFiles.Open(new("Https:CertificateFile", Certificate), new("Https:KeyFile", Key), authorities);
        }
        catch (InvalidDataException exception)
        {
            throw new ConfigurationException($"{CommandLine.Section}:{exception.Message}.");
        }
    }
}
