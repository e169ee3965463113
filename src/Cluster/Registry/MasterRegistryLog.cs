using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Registry;

/// <summary>
/// The registry's events and log messages. The log messages have the ids 100 to 199, and an id never changes its
/// meaning. A failure that repeats with the same reason is reported only the first time. Registry scheduler only.
/// </summary>
internal sealed partial class MasterRegistryLog(ILogger log, EventRecorder events)
{
    private readonly RetryLog _elections = new();
    private readonly RetryLog _recoveries = new();
    private readonly RetryLog _storage = new();

    /// <summary>
    /// Logs that a new view was stored. Afterwards, a failed election or recovery is reported again even if its reason
    /// is the same as before.
    /// </summary>
    public void NewView(MasterView? former, ViewChange change)
    {
        LogNewView(change.Next, change.Reason, former);
        if (change.HasEvent)
        {
            events.NewView(former, change.Next, change.Reason);
        }

        events.WitnessChanged(former, change.Next, change.Reason);
        if (change.LearnerReason is { } learnerReason)
        {
            events.LearnerElected(change.Next.Other!.Name, change.Next.Primary.Name, learnerReason);
        }

        _elections.OnSuccess();
        _recoveries.OnSuccess();
    }

    public void NotElected(string reason)
    {
        if (_elections.OnFailure(reason))
        {
            LogNotElected(reason);
            events.NotElected(reason);
        }
    }

    /// <summary>Logs which master has to reply before a lost view is restored.</summary>
    public void WaitingForMaster(MasterView remembered, MasterId missing)
    {
        if (_recoveries.OnFailure($"{remembered} {missing}"))
        {
            LogWaitingForMaster(remembered, missing);
            events.WaitingForMaster(missing.Name);
        }
    }

    public void Limps(string master, string description)
    {
        LogLimps(master, description);
        events.Limps(master, description);
    }

    public void LimpEnded(string master, string reason)
    {
        LogLimpEnded(master, reason);
        events.LimpEnded(master, reason);
    }

    /// <summary>Logs that the storage refused a view or did not answer.</summary>
    public void StorageFailed(Exception exception)
    {
        string reason = ExceptionText.ReasonOf(exception);
        if (_storage.OnFailure(reason))
        {
            LogStorageFailed(reason);
            events.ViewStorageFailed(ExceptionText.SummaryOf(exception));
        }
    }

    public void StorageRecovered()
    {
        if (_storage.OnSuccess())
        {
            LogStorageRecovered();
            events.ViewStorageRecovered();
        }
    }

    [LoggerMessage(104, LogLevel.Debug, "{Node} did not answer: {Reason}")]
    public partial void CallFailed(string node, string reason);

    [LoggerMessage(100, LogLevel.Information, "{View}, because {Reason}; before: {Former}")]
    private partial void LogNewView(MasterView view, string reason, MasterView? former);

    [LoggerMessage(101, LogLevel.Warning, "No masters are elected yet: {Reason}")]
    private partial void LogNotElected(string reason);

    [LoggerMessage(
        102,
        LogLevel.Warning,
        "The storage has no view or an old one; {Remembered} is restored when {Missing} answers"
    )]
    private partial void LogWaitingForMaster(MasterView remembered, MasterId missing);

    [LoggerMessage(103, LogLevel.Warning, "The registry cannot save a view, so no lost master is replaced: {Reason}")]
    private partial void LogStorageFailed(string reason);

    [LoggerMessage(105, LogLevel.Information, "The storage accepts views again")]
    private partial void LogStorageRecovered();

    [LoggerMessage(110, LogLevel.Warning, "The master {Master} limps: {Description}")]
    private partial void LogLimps(string master, string description);

    [LoggerMessage(111, LogLevel.Information, "{Master} no longer counts as limping: {Reason}")]
    private partial void LogLimpEnded(string master, string reason);
}
