namespace Diststore.Cli.Invocation;

/// <summary>Asks for confirmation before a destructive operation.</summary>
internal static class Prompts
{
    /// <summary>Asks a question and returns whether the answer is yes.</summary>
    /// <param name="terminal">The terminal.</param>
    /// <param name="question">The question, with its question mark.</param>
    /// <param name="option">The option that confirms without a prompt.</param>
    /// <param name="cancellationToken">Cancels the prompt.</param>
    /// <exception cref="UsageException">The input is not a terminal.</exception>
    public static async Task<bool> ConfirmAsync(
        Terminal terminal,
        string question,
        string option,
        CancellationToken cancellationToken
    )
    {
        if (!terminal.CanPrompt)
        {
            throw new UsageException($"{question} Standard input is not a terminal; use {option} to confirm");
        }

        string? answer = await terminal.PromptAsync($"{question} [y/N]", cancellationToken);
        return answer?.Trim().ToUpperInvariant() is "Y" or "YES";
    }

    /// <summary>Asks the user to type a word, as a stronger confirmation.</summary>
    /// <param name="terminal">The terminal.</param>
    /// <param name="word">The word to type.</param>
    /// <param name="option">The option that confirms without a prompt.</param>
    /// <param name="cancellationToken">Cancels the prompt.</param>
    /// <exception cref="UsageException">The input is not a terminal.</exception>
    public static async Task<bool> ConfirmByTypingAsync(
        Terminal terminal,
        string word,
        string option,
        CancellationToken cancellationToken
    )
    {
        if (!terminal.CanPrompt)
        {
            throw new UsageException($"standard input is not a terminal; use {option} to confirm");
        }

        string? answer = await terminal.PromptAsync($"Type {word} to continue:", cancellationToken);
        if (answer?.Trim() == word)
        {
            return true;
        }

        terminal.Report("canceled; nothing was changed");
        return false;
    }
}
