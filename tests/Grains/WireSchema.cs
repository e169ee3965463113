using System.Reflection;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Contracts;
using Diststore.Core.Model.Entries;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Storage.Backups;
using Diststore.Storage.Rows;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;

namespace Diststore.Grains.Tests;

/// <summary>
/// The schema that nodes and gateways of different releases must share, one item per line: members of serialized
/// types, calls, the flags of Redis commands, and the formats of hand-written codecs.
/// </summary>
internal static class WireSchema
{
    private static readonly Assembly[] Assemblies =
    [
        typeof(Entry).Assembly,
        typeof(CommandEngine).Assembly,
        typeof(INodeGrain).Assembly,
        typeof(NodeGrain).Assembly,
    ];

    /// <summary>Returns the sorted lines of this build's schema.</summary>
    public static IReadOnlyList<string> Current()
    {
        Type[] types = [.. Assemblies.SelectMany(static assembly => assembly.GetTypes())];
        Type[] sent =
        [
            .. types.Where(static type =>
                type.IsDefined(typeof(GenerateSerializerAttribute), inherit: false) && !IsCall(type)
            ),
        ];
        Member[] members = [.. sent.SelectMany(MembersOf)];
        Type[] calls = [.. types.Where(IsCall)];
        Type[] used =
        [
            .. members.Select(static member => member.Type),
            .. calls.SelectMany(ArgumentsOf),
            .. calls.Select(ResultOf).OfType<Type>(),
        ];
        IEnumerable<string> all =
        [
            .. sent.Select(static type => $"type {Name(type)}"),
            // Without the name, two members of one type could swap their ids unnoticed.
            .. members.Select(static member =>
                $"member {Name(member.Of)} {member.Id} {member.Name}: {Name(member.Type)}"
            ),
            .. used.SelectMany(Parts).Where(static type => type.IsEnum).SelectMany(ValuesOf),
            .. calls.SelectMany(Calls),
            .. FlagsOf(DataCommands.Table, "command"),
            .. Formats(),
        ];
        return [.. all.Distinct().Order(StringComparer.Ordinal)];
    }

    private static IEnumerable<Member> MembersOf(Type type)
    {
        const BindingFlags Own =
            BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;
        return type.GetProperties(Own)
            .Select(static property => ((MemberInfo)property, property.PropertyType))
            .Concat(type.GetFields(Own).Select(static field => ((MemberInfo)field, field.FieldType)))
            .Where(static member => member.Item1.IsDefined(typeof(IdAttribute)))
            .Select(member => new Member(
                type,
                member.Item1.GetCustomAttribute<IdAttribute>()!.Id,
                member.Item1.Name,
                member.Item2
            ));
    }

    // The code generator creates a type for each call, with the arguments as fields.
    private static bool IsCall(Type type) => type.IsDefined(typeof(CompoundTypeAliasAttribute), inherit: false);

    private static IEnumerable<Type> ArgumentsOf(Type call) =>
        call.GetFields(BindingFlags.Instance | BindingFlags.Public)
            .Where(static field => field.Name.StartsWith("arg", StringComparison.Ordinal))
            .OrderBy(static field => field.Name, StringComparer.Ordinal)
            .Select(static field => field.FieldType);

    private static Type? ResultOf(Type call) =>
        call.BaseType is { IsGenericType: true } request ? request.GetGenericArguments()[0] : null;

    // A call can have several aliases.
    private static IEnumerable<string> Calls(Type type)
    {
        IEnumerable<string> arguments = ArgumentsOf(type).Select(Name);
        string result = ResultOf(type) is { } returned ? Name(returned) : "nothing";
        return type.GetCustomAttributes<CompoundTypeAliasAttribute>()
            .Select(static alias =>
                string.Join('.', alias.Components.Select(static part => part is Type of ? Name(of) : $"{part}"))
            )
            .Select(name => $"call {name}({string.Join(", ", arguments)}): {result}");
    }

    private static IEnumerable<string> ValuesOf(Type type) =>
        Enum.GetValuesAsUnderlyingType(type)
            .Cast<object>()
            .Select(value => $"value {Name(type)} {value}: {Enum.GetName(type, value)}");

    // The primary refuses a command whose sender has given it fewer flags.
    private static IEnumerable<string> FlagsOf(CommandTable table, string prefix) =>
        table.All.SelectMany(spec =>
            spec is DataCommandSpec data
                ? [$"{prefix} {spec.Name}: flags {data.RequiredFlagsFor([]):D}"]
                : FlagsOf(spec.Subcommands!, $"{prefix} {spec.Name}")
        );

    private static IEnumerable<string> Formats()
    {
        using ServiceProvider services = new ServiceCollection().AddSerializer().BuildServiceProvider();
        var entry = new Entry(
            "k",
            [1, 2],
            "a/b",
            new LogPosition(3, 4),
            new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero)
        );
        yield return $"format of an entry: {Convert.ToHexString(services.GetRequiredService<Serializer<Entry>>().SerializeToArray(entry))}";
        yield return $"format of a deleted entry: {Convert.ToHexString(
            services.GetRequiredService<Serializer<Entry>>().SerializeToArray(new Entry("k", null, null, new LogPosition(3, 4))))}";
        Entry collection = entry with
        {
            Format = new ValueFormat(Type: 2, ContentType: null, Tree: "1.2.3", Length: 5),
        };
        byte[] bytes = services.GetRequiredService<Serializer<Entry>>().SerializeToArray(collection);
        yield return $"format of a collection's entry: {Convert.ToHexString(bytes)}";
        yield return $"format of datagrams: {DatagramCodec.Format}";
        yield return $"format of stores: {MetaRows.Format}";
        yield return $"format of backups: {BackupFile.Format}";
    }

    private static IEnumerable<Type> Parts(Type type) =>
        type switch
        {
            { HasElementType: true } => Parts(type.GetElementType()!),
            { IsGenericType: true } => type.GetGenericArguments().SelectMany(Parts),
            _ => [type],
        };

    // The name in messages: the alias, or else the full name.
    private static string Name(Type type) =>
        type switch
        {
            { IsArray: true } => $"{Name(type.GetElementType()!)}[]",
            { IsGenericType: true, IsGenericTypeDefinition: false } =>
                $"{type.Namespace}.{type.Name.Split('`')[0]}<{string.Join(", ", type.GetGenericArguments().Select(Name))}>",
            _ => type.GetCustomAttribute<AliasAttribute>(inherit: false)?.Alias ?? type.FullName!,
        };

    private sealed record Member(Type Of, uint Id, string Name, Type Type);
}
