using System.ComponentModel.DataAnnotations;
using Diststore.Core.Model;

namespace Diststore.Server.Settings.Values;

/// <summary>Requires a valid name of a node or a cluster.</summary>
[AttributeUsage(AttributeTargets.Property)]
internal sealed class NameAttribute() : ValidationAttribute($"It takes {NodeNames.Format}.")
{
    public override bool IsValid(object? value) => NodeNames.IsValid((string)value!);
}
