namespace Diststore.Redis.Scripts;

/// <summary>An error of a library that is written in C#. Lua raises its message, and the script may catch it.</summary>
internal sealed class ScriptException(string message) : Exception(message);
