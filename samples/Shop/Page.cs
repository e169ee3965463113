using System.Net;
using System.Text;

namespace Shop;

/// <summary>The products of the shop.</summary>
internal static class Products
{
    public static IReadOnlyList<string> All { get; } = ["teapot", "cup", "saucer", "spoon"];
}

/// <summary>The only page of the shop.</summary>
internal static class Page
{
    private const string Style = """
        body { font: 16px system-ui, sans-serif; max-width: 36rem; margin: 3rem auto; padding: 0 1rem; color: #223 }
        .banner { background: #fff4d6; padding: .6rem 1rem; border-radius: .5rem }
        td, th { padding: .45rem 1.2rem .45rem 0; text-align: left } td.n { text-align: right }
        form { display: inline } button { padding: .3rem .8rem } .offer { color: #a30 } footer { color: #778; margin-top: 2rem }
        """;

    /// <summary>Returns the page.</summary>
    /// <param name="instance">The address of the instance that made it.</param>
    /// <param name="banner">A text above the products, or null.</param>
    /// <param name="offer">The product of the moment, or null.</param>
    /// <param name="prices">The prices of all products.</param>
    /// <param name="cart">
    /// The session, which has the number of pieces of each product, or null if it cannot be read now.
    /// </param>
    public static string Render(string instance, string? banner, string? offer, string[] prices, ISession? cart)
    {
        var rows = new StringBuilder();
        foreach ((string product, string price) in Products.All.Zip(prices))
        {
            string name = product == offer ? $"<td class=\"offer\">{product} (offer)</td>" : $"<td>{product}</td>";
            rows.Append(
                $"""
                <tr>{name}<td class="n">{WebUtility.HtmlEncode(price)}</td>
                <td class="n" id="{product}">{(cart is null ? "?" : cart.GetInt32(product) ?? 0)}</td>
                <td><form method="post" action="/cart/{product}"><button>Add</button></form></td></tr>
                """
            );
        }

        return $"""
            <!doctype html><html lang="en"><meta charset="utf-8"><title>Shop</title><style>{Style}</style>
            <h1>Shop</h1>{(banner is null ? "" : $"<p class=\"banner\">{WebUtility.HtmlEncode(banner)}</p>")}
            <table><tr><th>Product<th>Price<th>In your cart<th></tr>{rows}</table>
            <p><form method="post" action="/orders"><button>Order</button></form></p>
            <footer>This page comes from {WebUtility.HtmlEncode(instance)}.</footer></html>
            """;
    }
}
