using Diststore.Server.Limits;

namespace Diststore.Server.Tests;

internal static class MemoryBudgetExtensions
{
    /// <summary>Returns the account of a client that holds bytes of the budget, and never stalls.</summary>
    public static ClientAccount Occupy(this MemoryBudget budget, long bytes)
    {
        var account = new ClientAccount(budget, static _ => { });
        account.Charge(bytes + ClientAccount.FreeBytes);
        return account;
    }
}
