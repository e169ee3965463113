// Keeps a local copy of all feature flags. A change arrives at once, without polling and without a restart.
using Diststore.Client;

const string Prefix = "flags/";

string[] nodes = Environment.GetEnvironmentVariable("DISTSTORE_URL")?.Split(',')
    ?? ["http://127.0.0.1:8181", "http://127.0.0.1:8182"];
var options = new DiststoreClientOptions
{
    Addresses = [.. nodes.Select(node => new Uri(node))],
    Token = Environment.GetEnvironmentVariable("Diststore__Token"), // only if the cluster requires one
};
using var client = new DiststoreClient(options);

var flags = new SortedDictionary<string, string>(StringComparer.Ordinal);
bool isComplete = false;

await foreach (Change change in client.FollowAsync(new WatchOptions { Prefix = Prefix }))
{
    switch (change.Kind)
    {
        // All current flags follow: at the start, and after a disconnection that was too long to resume.
        case ChangeKind.Reset:
            flags.Clear();
            isComplete = false;
            break;
        case ChangeKind.Ready:
            isComplete = true;
            break;
        case ChangeKind.Put:
            flags[change.Key[Prefix.Length..]] = change.Entry!.GetText();
            break;
        case ChangeKind.Delete:
            flags.Remove(change.Key[Prefix.Length..]);
            break;
    }

    if (isComplete)
    {
        Console.WriteLine(
            flags.Count == 0 ? "no flags" : string.Join(", ", flags.Select(flag => $"{flag.Key} is {flag.Value}"))
        );
    }
}
