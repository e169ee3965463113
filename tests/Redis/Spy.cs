using System.Reflection;

namespace Diststore.Redis.Tests;

/// <summary>Passes on the calls of an interface, and lets a test see or replace their results.</summary>
public class Spy : DispatchProxy
{
    private object _target = null!;
    private Func<object?[], object?, object?> _onResult = null!;

    /// <summary>Wraps a target. The function gets the arguments and the result of each call.</summary>
    internal static T On<T>(T target, Func<object?[], object?, object?> onResult)
        where T : class
    {
        T proxy = Create<T, Spy>();
        var spy = (Spy)(object)proxy;
        spy._target = target;
        spy._onResult = onResult;
        return proxy;
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
        _onResult(args!, targetMethod?.Invoke(_target, args));
}
