using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

/// <summary>The address that a call tries first.</summary>
public sealed class AddressOrderTests
{
    private readonly TestTime _time = new() { Runs = true };

    [Fact]
    public async Task The_first_address_is_used_again_once_it_responds()
    {
        Script script = new Script()
            .NoConnection()
            .Answers(200)
            .Answers(200)
            .NoConnection()
            .Answers(200)
            .Answers(200)
            .Answers(200)
            .Answers(200);
        using DiststoreClient client = Create(script, AddressOrder.AsListed);

        Assert.Equal("ab", await ReadAsync());
        Assert.Equal("b", await ReadAsync());
        _time.Advance(EndpointSelector.ReturnDelay);
        Assert.Equal("ab", await ReadAsync());
        Assert.Equal("b", await ReadAsync());
        _time.Advance(EndpointSelector.ReturnDelay);
        Assert.Equal("a", await ReadAsync());
        Assert.Equal("a", await ReadAsync());

        async Task<string> ReadAsync()
        {
            script.Sent.Clear();
            await client.GetAsync("k");
            return string.Concat(script.Sent.Select(static sent => sent.Uri.Host));
        }
    }

    [Fact]
    public async Task In_random_order_the_address_that_works_is_kept()
    {
        Script script = new Script().NoConnection().Answers(200).Answers(200);
        using DiststoreClient client = Create(script, AddressOrder.Random);

        await client.GetAsync("k");
        _time.Advance(TimeSpan.FromHours(1));
        await client.GetAsync("k");

        Assert.Equal(["b", "a", "a"], script.Sent.Select(static sent => sent.Uri.Host));
    }

    [Fact]
    public void Only_one_call_at_a_time_tries_a_first_address_that_failed()
    {
        var selector = new EndpointSelector(
            new DiststoreClientOptions { AddressOrder = AddressOrder.AsListed, TimeProvider = _time }.AddAddresses(
                "http://a",
                "http://b",
                "http://c"
            )
        );
        Assert.Equal(1, selector.ReportFailureAndSelectNext(0));
        Assert.Equal(2, selector.ReportFailureAndSelectNext(1));
        _time.Advance(EndpointSelector.ReturnDelay);

        Assert.Equal(
            [0, 2, 2],
            [selector.SelectForNewCall(), selector.SelectForNewCall(), selector.SelectForNewCall()]
        );
        _time.Advance(EndpointSelector.ReturnDelay / 2);

        // A call that fails there continues with the address that works.
        Assert.Equal(2, selector.ReportFailureAndSelectNext(0));
        _time.Advance(EndpointSelector.ReturnDelay / 2);
        Assert.Equal(2, selector.SelectForNewCall());
        selector.ReportSuccess(2);
        Assert.Equal(2, selector.CurrentIndex);
        selector.ReportSuccess(0);
        Assert.Equal([0, 0], [selector.SelectForNewCall(), selector.SelectForNewCall()]);
    }

    // The random source selects the second address.
    private DiststoreClient Create(Script script, AddressOrder order) =>
        script.Client(options =>
        {
            options.AddressOrder = order;
            options.TimeProvider = _time;
            options.RandomSource = static () => 0.9;
        });
}
