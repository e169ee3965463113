namespace Diststore.Core.Model.Commands;

/// <summary>
/// A query needs more work than its present thread allows, or needs the disk. It runs again on another thread, so its
/// client sees no error.
/// </summary>
public sealed class TooCostlyException : Exception;
