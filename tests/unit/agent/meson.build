executable('tests', ['test_agent.c'], dependencies: [criterion, agent_box], override_options: quickly)
