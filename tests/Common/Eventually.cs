using System.Diagnostics;
using System.Runtime.CompilerServices;

namespace Diststore.Tests.Common;

/// <summary>Waits for conditions by polling.</summary>
internal static class Eventually
{
    /// <summary>The default deadline. It leaves room for a loaded machine.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    private const int MaxIntervalMilliseconds = 25;

    /// <summary>
    /// Polls until <paramref name="probe"/> returns a value. Fails with the last problem at the deadline.
    /// </summary>
    /// <param name="probe">
    /// Returns a value and null, or null and the problem. A network error counts as a problem too.
    /// </param>
    /// <param name="deadline">
    /// The time limit, counted from this call. If the machine stands still meanwhile, it is <see cref="Timeout"/>
    /// longer.
    /// </param>
    /// <param name="explain">Returns details for the failure message, such as the output of the programs.</param>
    public static async Task<T> GetAsync<T>(
        Func<Task<(T? Value, string? Problem)>> probe,
        TimeSpan deadline,
        Func<string>? explain = null
    )
        where T : class
    {
        var clock = Stopwatch.StartNew();
        while (true)
        {
            string problem;
            try
            {
                (T? value, string? wrong) = await probe();
                if (value is not null)
                {
                    return value;
                }

                problem = wrong ?? "nothing yet";
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException or IOException)
            {
                problem = e.Message;
            }

            if (clock.Elapsed > deadline && (clock.Elapsed > deadline + Timeout || !Stalls.WasOneWithin(clock.Elapsed)))
            {
                Assert.Fail(
                    $"not within {deadline.TotalSeconds:0.#} s, but still after {clock.Elapsed.TotalSeconds:0.#} s: {problem}\n{explain?.Invoke()}"
                );
            }

            await Task.Delay((int)Math.Clamp(clock.ElapsedMilliseconds / 20, 1, MaxIntervalMilliseconds)); // there is no event to wait for
        }
    }

    /// <summary>Polls until <paramref name="problem"/> returns null.</summary>
    public static Task TrueAsync(Func<Task<string?>> problem, TimeSpan deadline, Func<string>? explain = null) =>
        GetAsync(async () => await problem() is { } wrong ? (null, wrong) : ("", (string?)null), deadline, explain);

    /// <summary>Polls until a condition holds, at most for <see cref="Timeout"/>.</summary>
    public static Task TrueAsync(
        Func<Task<bool>> condition,
        Func<string>? explain = null,
        [CallerArgumentExpression(nameof(condition))] string what = ""
    ) => TrueAsync(async () => await condition() ? null : what, Timeout, explain);

    /// <summary>Polls until a condition holds, at most for <see cref="Timeout"/>.</summary>
    public static Task TrueAsync(
        Func<bool> condition,
        Func<string>? explain = null,
        [CallerArgumentExpression(nameof(condition))] string what = ""
    ) => TrueAsync(() => Task.FromResult(condition()), explain, what);

    /// <summary>
    /// Polls until a condition holds whose calls may fail or hang meanwhile, as those to a cluster that changes.
    /// </summary>
    public static Task TrueAsync(string what, Func<Task<bool>> condition, TimeSpan? within = null) =>
        TrueAsync(
            async () =>
            {
                try
                {
                    return await condition().WaitAsync(within ?? Timeout) ? null : $"not true that {what}";
                }
                catch (Exception e)
                {
                    return $"not true that {what}: {e}";
                }
            },
            within ?? Timeout
        );
}
