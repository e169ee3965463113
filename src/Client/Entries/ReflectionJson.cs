using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Diststore.Client;

/// <summary>Finds the JSON metadata for the overloads that take none.</summary>
internal static class ReflectionJson
{
    public const string Warning =
        "This overload uses reflection. With trimming or native AOT, use the one that takes a JsonTypeInfo.";

    [RequiresUnreferencedCode(Warning)]
    [RequiresDynamicCode(Warning)]
    public static JsonTypeInfo<T> TypeOf<T>(JsonSerializerOptions? options)
    {
        options ??= JsonSerializerOptions.Web;

        // JsonSerializer does the same. Otherwise GetTypeInfo would refuse options without a resolver.
        options.MakeReadOnly(populateMissingResolver: true);
        return options.GetTypeInfo<T>();
    }
}
