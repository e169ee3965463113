namespace Diststore.RedisApp;

/// <summary>The grain of <see cref="OrleansScenario"/>.</summary>
internal interface INotebook : IGrainWithStringKey
{
    Task WriteAsync(byte[] content);

    Task<byte[]> ReadAsync();

    Task ClearAsync();

    Task RemindAsync(string name);

    Task ForgetAsync(string name);

    Task DeactivateAsync();
}

/// <summary>Keeps its content in the default storage.</summary>
internal sealed class Notebook : Grain<Notebook.Page>, INotebook, IRemindable
{
    /// <summary>Gets the name of the first reminder that fires in this process.</summary>
    public static TaskCompletionSource<string> Reminded { get; } =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Task WriteAsync(byte[] content)
    {
        State.Content = content;
        return WriteStateAsync();
    }

    public async Task<byte[]> ReadAsync()
    {
        await ReadStateAsync();
        return State.Content;
    }

    public Task ClearAsync() => ClearStateAsync();

    public Task RemindAsync(string name) =>
        this.RegisterOrUpdateReminder(name, dueTime: TimeSpan.FromSeconds(1), period: TimeSpan.FromMinutes(1));

    public async Task ForgetAsync(string name) => await this.UnregisterReminder((await this.GetReminder(name))!);

    public Task DeactivateAsync()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }

    public Task ReceiveReminder(string reminderName, TickStatus status)
    {
        Reminded.TrySetResult(reminderName);
        return Task.CompletedTask;
    }

    [GenerateSerializer]
    internal sealed class Page
    {
        [Id(0)]
        public byte[] Content { get; set; } = [];
    }
}
