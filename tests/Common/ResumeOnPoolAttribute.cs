using System.Reflection;
using Xunit.v3;

namespace Diststore.Tests.Common;

/// <summary>
/// Resumes each test on the thread pool after its first wait. Otherwise it could go on inside the call that has
/// signalled it, such as a work item that it is about to block. Directory.Build.targets applies this to all tests.
/// </summary>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class ResumeOnPoolAttribute : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo methodUnderTest, IXunitTest test) =>
        SynchronizationContext.SetSynchronizationContext(new PoolContext());

    // The base class posts to the pool, but an await ignores a context of that very type.
    private sealed class PoolContext : SynchronizationContext;
}
