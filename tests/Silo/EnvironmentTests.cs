namespace Diststore.Silo.Tests;

/// <summary>
/// The tests that set environment variables. They run alone, because all tests of a process share these.
/// </summary>
[CollectionDefinition("environment", DisableParallelization = true)]
public sealed class EnvironmentTests;
