"""`ganger mcp`: the answers of the commands as tools for agents. Only this folder imports the MCP SDK.

Start with `tools.py`.
"""
