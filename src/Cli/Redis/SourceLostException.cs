using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>The source of an import may have lost data, so the import must not go on.</summary>
internal sealed class SourceLostException(string what)
    : CommandFailedException(
        ExitCode.Refused,
        $"{what}. The import has stopped, because the target may now have the only copy of some keys. "
            + "Check the source's data before you import again: --replace deletes the keys that the source lacks"
    );
