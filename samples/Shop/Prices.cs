using System.Globalization;
using Diststore.Client;

namespace Shop;

internal sealed class Prices(DiststoreClient store)
{
    public async Task<string> GetAsync(string product, CancellationToken cancellationToken = default)
    {
        DiststoreEntry? price = await store.GetAsync($"shop/prices/{product}", ReadOptions.Strong, cancellationToken);
        return price?.GetText() ?? "10.00";
    }

    public Task SetAsync(string product, decimal price) =>
        store.PutAsync($"shop/prices/{product}", price.ToString(CultureInfo.InvariantCulture));
}
