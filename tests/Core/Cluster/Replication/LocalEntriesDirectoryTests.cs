using Diststore.Cluster.Replication.Primary;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Which reports of "none" count at a primary, and for how long.</summary>
public sealed class LocalEntriesDirectoryTests
{
    private const long DirectoryId = 7;
    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1);
    private static readonly Guid First = new(1, 0, 0, new byte[8]);
    private static readonly Guid Second = new(2, 0, 0, new byte[8]);
    private static readonly string[] Members = ["a", "b", "self"];

    private readonly TestTime _time = new();
    private readonly LocalEntriesDirectory _directory;

    public LocalEntriesDirectoryTests() => _directory = new LocalEntriesDirectory(DirectoryId, _time, Bound);

    [Fact]
    public void A_node_without_a_report_is_named_and_the_primary_only_if_it_has_entries()
    {
        Assert.Equal(["a", "b", "self"], Name(Members, selfHoldsAny: true));
        Assert.Equal(["a", "b"], Named());
    }

    [Fact]
    public void A_report_counts_only_if_it_repeats_a_timestamp_of_this_directory()
    {
        Report(First, 1, hasAny: false, default);
        Assert.Equal(["a", "b"], Named());
        Report(First, 2, hasAny: false, new PrimaryTimestamp(DirectoryId + 1, _time.GetTimestamp()));
        Assert.Equal(["a", "b"], Named());
        Report(First, 3, hasAny: false, _directory.Now);
        Assert.Equal(["b"], Named());
    }

    [Fact]
    public void A_report_counts_for_a_limited_time_from_its_timestamp()
    {
        ReportNone();
        PrimaryTimestamp timestamp = _directory.Now;
        _time.Advance(Bound / 2);
        Report(First, 3, hasAny: false, timestamp);
        _time.Advance(Bound / 2);
        Assert.Equal(["b"], Named());
        _time.Advance(TimeSpan.FromTicks(1));
        Assert.Equal(["a", "b"], Named());
        Report(First, 4, hasAny: false, timestamp);
        Assert.Equal(["a", "b"], Named());
    }

    [Fact]
    public void An_older_report_does_not_replace_a_newer_one()
    {
        ReportNone();
        Report(First, 9, hasAny: true, _directory.Now);
        Assert.Equal(["a", "b"], Named());
        Report(First, 8, hasAny: false, _directory.Now);
        Report(First, 9, hasAny: false, _directory.Now);
        Assert.Equal(["a", "b"], Named());
        Report(First, 10, hasAny: false, _directory.Now);
        Assert.Equal(["b"], Named());
    }

    [Fact]
    public void A_report_of_an_earlier_incarnation_does_not_count()
    {
        ReportNone();
        PrimaryTimestamp timestamp = _directory.Now;
        Report(Second, 1, hasAny: true, default);
        Assert.Equal(["a", "b"], Named());

        // Several delayed reports.
        Report(First, 5, hasAny: false, timestamp);
        Assert.Equal(["a", "b"], Named());
        Report(Second, 2, hasAny: true, timestamp);
        Assert.Equal(["a", "b"], Named());

        // The next incarnation does not inherit a report.
        Report(First, 6, hasAny: false, default);
        Report(Second, 3, hasAny: false, timestamp);
        Assert.Equal(["a", "b"], Named());
    }

    [Fact]
    public void A_holder_that_is_not_a_member_yet_is_named_too()
    {
        _directory.OnReport(new LocalEntriesReport("c", First, 1, true, default));
        _directory.OnReport(new LocalEntriesReport("d", First, 1, false, default));
        Assert.Equal(["a", "b", "c"], Named());
        _time.Advance(Bound + TimeSpan.FromTicks(1));
        Assert.Equal(["a", "b"], Named());
    }

    [Fact]
    public void The_numbers_of_named_nodes_and_reports_are_limited()
    {
        string[] most = [.. Enumerable.Range(0, LocalEntriesDirectory.MaxListedHolders).Select(static i => $"{i}")];
        Assert.Equal(most, Name(most));
        Assert.Null(_directory.GetPossibleHolders([.. most, "one more"], "self", selfHoldsAny: false));

        string[] all = [.. Enumerable.Range(0, LocalEntriesDirectory.MaxReports).Select(static i => $"{i}")];
        foreach (string node in all)
        {
            _directory.OnReport(new LocalEntriesReport(node, First, 1, false, default));
            _directory.OnReport(new LocalEntriesReport(node, First, 2, false, _directory.Now));
        }

        Assert.Empty(Name(all));
        ReportNone();
        Assert.Equal(["a"], Name([.. all, "a"]));

        // An old report makes room for a new one.
        _time.Advance(Bound + TimeSpan.FromTicks(1));
        ReportNone();
        Assert.Equal(["b"], Named());
    }

    private string[] Named() => Name(Members);

    private string[] Name(string[] members, bool selfHoldsAny = false)
    {
        string[]? named = _directory.GetPossibleHolders(members, "self", selfHoldsAny);
        Assert.NotNull(named);
        return named;
    }

    private void ReportNone()
    {
        Report(First, 1, hasAny: false, default);
        Report(First, 2, hasAny: false, _directory.Now);
    }

    private void Report(Guid process, long number, bool hasAny, PrimaryTimestamp timestamp) =>
        _directory.OnReport(new LocalEntriesReport("a", process, number, hasAny, timestamp));
}
