using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>The parts of a read that must be equal, so that concurrent reads can share one fetch.</summary>
internal readonly record struct SharedReadKey(string Key, ReadScope Scope, bool NoStore);
