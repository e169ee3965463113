using Diststore.Tests.Common;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Diststore.Server.Tests;

/// <summary>Checks the rules for statements in <c>src</c> that no analyzer has.</summary>
public sealed class StatementTests
{
    private const int MaxLinesPerMethod = 80;

    private static readonly string[] Exempt = ["/bin/", "/obj/"];

    [Fact]
    public void Methods_are_short_and_assignments_are_statements()
    {
        var problems = new List<string>();
        string source = Path.Combine(Programs.Root(), "src");
        foreach (string file in Directory.EnumerateFiles(source, "*.cs", SearchOption.AllDirectories))
        {
            string name = Path.GetRelativePath(source, file);
            if (!Exempt.Any(name.Contains))
            {
                problems.AddRange(FindProblems(File.ReadAllText(file)).Select(problem => $"{name}:{problem}"));
            }
        }

        Assert.True(problems.Count == 0, string.Join('\n', problems));
    }

    [Theory]
    [InlineData("a = 1; b = new B { C = 2 }; for (i = 0; ; i += 1) { }", 0)]
    [InlineData("Run(a = 1);", 1)]
    [InlineData("while ((a = Next()) > 0) { }", 1)]
    public void An_assignment_inside_an_expression_is_found(string code, int expected) =>
        Assert.Equal(expected, FindProblems(code).Count());

    [Fact]
    public void A_long_method_is_found()
    {
        string body = new('\n', MaxLinesPerMethod);

        Assert.Single(FindProblems($"class A {{ void B() {{{body}}} }}"));
    }

    private static IEnumerable<string> FindProblems(string code)
    {
        foreach (SyntaxNode node in CSharpSyntaxTree.ParseText(code).GetRoot().DescendantNodes())
        {
            FileLinePositionSpan span = node.GetLocation().GetLineSpan();
            int firstLine = span.StartLinePosition.Line + 1;
            int lines = span.EndLinePosition.Line - span.StartLinePosition.Line + 1;
            if (node is BaseMethodDeclarationSyntax && lines > MaxLinesPerMethod)
            {
                yield return $"{firstLine}: a method of {lines} lines";
            }

            if (node is AssignmentExpressionSyntax && !MayContainAssignment(node.Parent))
            {
                yield return $"{firstLine}: an assignment inside an expression";
            }
        }
    }

    private static bool MayContainAssignment(SyntaxNode? parent) =>
        parent
            is ExpressionStatementSyntax
                or InitializerExpressionSyntax
                or ForStatementSyntax
                or LambdaExpressionSyntax
                or ArrowExpressionClauseSyntax;
}
