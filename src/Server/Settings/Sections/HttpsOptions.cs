using System.ComponentModel.DataAnnotations;
using System.Net;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Https</c>.</summary>
public sealed record HttpsOptions
{
    /// <summary>The port of the HTTP API with TLS. Used with Https:CertificateFile.</summary>
    /// <value>a port</value>
    [Range(0, IPEndPoint.MaxPort)]
    public int Port { get; set; } = 8444;

    /// <summary>
    /// The certificate for TLS. This file, Https:KeyFile and Https:ClientCaFile are reloaded when they change.
    /// </summary>
    /// <value>a PEM file: the certificate, then its intermediate certificates</value>
    public string? CertificateFile { get; set; }

    /// <summary>
    /// The private key. It may be the certificate's own file. Only the user of this process should be able to read it.
    /// </summary>
    /// <value>a PEM file with the key of Https:CertificateFile, without a passphrase</value>
    public string? KeyFile { get; set; }

    /// <summary>If set, HTTPS clients need a certificate of one of these CAs.</summary>
    /// <value>a PEM file with one or more CAs</value>
    public string? ClientCaFile { get; set; }
}
