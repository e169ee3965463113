namespace Diststore.Core.Tests.Concurrency;

public sealed class ResumeOnPoolTests
{
    [Fact]
    public async Task A_test_does_not_resume_inside_the_call_that_signals_it()
    {
        var signal = new TaskCompletionSource();
        Task<bool> resumed = ResumesOnPoolAsync();
        new Thread(signal.SetResult).Start();

        Assert.True(await resumed);

        async Task<bool> ResumesOnPoolAsync()
        {
            await signal.Task;
            return Thread.CurrentThread.IsThreadPoolThread;
        }
    }
}
