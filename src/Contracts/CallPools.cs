using System.Reflection;
using Orleans.Serialization.Invocation;

namespace Diststore.Contracts;

/// <summary>
/// Limits the pools in which Orleans 10 keeps the objects of finished calls. Each thread has its own pools, by default
/// without a limit. A call that begins on a socket's thread ends on the thread pool, where its objects would pile up.
/// The limit is not in Orleans' public API. <c>CallPoolsTests</c> fails if its name changes.
/// </summary>
public static class CallPools
{
    /// <summary>The most objects that one thread keeps in one pool.</summary>
    public const int MaxSize = 256;

    private const BindingFlags AnyStatic = BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic;

    /// <summary>Applies to the whole process, and to the calls of all grains of this assembly.</summary>
    public static void Limit()
    {
        // A call that passes an outgoing filter uses this pool, whatever its result.
        Limit(typeof(ResponseCompletionSourcePool).GetField("UntypedPool", AnyStatic)!);
        foreach (Type result in FindResultTypes())
        {
            Limit(TypedPool(typeof(ResponseCompletionSourcePool), result));
            Limit(TypedPool(typeof(ResponsePool), result));
        }
    }

    private static IEnumerable<Type> FindResultTypes() =>
        typeof(CallPools)
            .Assembly.GetExportedTypes()
            .Where(static type => type.IsInterface && type.IsAssignableTo(typeof(IGrain)))
            .SelectMany(static grain => grain.GetInterfaces().Append(grain))
            .SelectMany(static contract => contract.GetMethods())
            .SelectMany(static method => method.ReturnType.GenericTypeArguments) // of Task<T> or ValueTask<T>
            .Distinct();

    private static FieldInfo TypedPool(Type owner, Type result) =>
        owner
            .GetNestedType("TypedPool`1", BindingFlags.NonPublic)!
            .MakeGenericType(result)
            .GetField("Pool", AnyStatic)!;

    private static void Limit(FieldInfo pool) =>
        pool.FieldType.GetProperty("MaxPoolSize")!.SetValue(pool.GetValue(null), MaxSize);
}
