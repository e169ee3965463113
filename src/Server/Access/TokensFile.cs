namespace Diststore.Server.Access;

/// <summary>A file of access tokens with owners and roles.</summary>
public sealed class TokensFile : WatchedFiles
{
    /// <summary>The maximum number of lines, including comments and empty lines.</summary>
    public const int MaxLines = 1000;

    // The maximum length of the file. A line with only a name, a role and a hash has at most 136 bytes, so MaxLines
    // such lines take 136,000 bytes. The rest is for comments, and for the key prefixes to which a line can limit its
    // access token.
    private const int MaxBytes = 200 * 1024;

    private readonly SettingFile _file;
    private volatile BearerTokens _tokens = new([]);

    private TokensFile(SettingFile file)
        : base([file], secret: file, MaxBytes)
    {
        _file = file;
        LoadFirst();
    }

    /// <summary>The path of the file.</summary>
    public string Path => _file.Path;

    /// <summary>The access tokens of the last valid version of the file.</summary>
    internal BearerTokens Tokens => _tokens;

    internal override string Description => $"{Path} has {Tokens.Count} tokens";

    /// <summary>Opens a file of access tokens.</summary>
    /// <exception cref="InvalidDataException">
    /// The file cannot be read or is invalid. The message is a sentence without a final period.
    /// </exception>
    public static TokensFile Open(string path) => new(new SettingFile("Security:TokensFile", path));

    private protected override void Load(string[] texts)
    {
        if (TokenLines.Parse(texts[0], out List<TokenLine> lines) is { } problem)
        {
            throw Invalid(_file, problem);
        }

        BearerTokens previous = _tokens;
        _tokens = new BearerTokens(lines, previous);
        previous.RevokeAllBut(_tokens);
    }
}
