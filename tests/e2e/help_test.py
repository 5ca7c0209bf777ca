"""What --help and --help-all show, the aliases of released names, and the generated command reference."""
import json
import os
import re
import shutil
import subprocess
import unittest
from unittest import mock

from harness import ROOT, Case

# Command, current name, released name.
OPTION_ALIASES = [
    ("run", "--events", "--answers"),
    ("local run", "--events", "--answers"),
    ("multiview", "--events", "--answers"),
    ("multiview", "--device-timeout", "--patience"),
    ("together", "--device-timeout", "--patience"),
    ("node", "--results", "--answers"),
    ("node", "--results-bytes", "--answers-bytes"),
    ("fleet up", "--dashboard", "--page"),
    ("fleet up", "--dashboard-url", "--page-url"),
    ("local fleet", "--dashboard", "--page"),
]


class Help(Case):
    def setUp(self):
        self.use_folder()

    def completions(self, line):
        words = line.split(" ")
        script = (f"{self.tideline('completion bash').stdout}\nCOMP_WORDS=(tideline {' '.join(map(repr, words))})\n"
                  f'COMP_CWORD={len(words)}\n_tideline\necho "${{COMPREPLY[@]}}"')
        return subprocess.run(["bash"], input=script, capture_output=True, text=True, timeout=120, check=True).stdout.split()

    def test_the_command_reference_is_current(self):
        """Other tests generate the page's last section."""
        path = ROOT / "docs/reference/commands.md"
        page = path.read_text(encoding="utf-8")
        wanted = self.tideline("manual --markdown").stdout + page[page.index("\n## Feature support\n"):]
        if "TIDELINE_UPDATE" in os.environ:
            path.write_text(wanted, encoding="utf-8")
        else:
            self.assertTrue(page == wanted, f"{path} is stale; run tests/e2e/help_test.py with TIDELINE_UPDATE=1")

    def test_every_command_is_in_a_group(self):
        sections = re.split(r"^([A-Z][a-z ]+):\n", self.tideline("--help-all").stdout, flags=re.M)[3:]
        groups = {title: re.findall(r"^([a-z-]+)(?:, \w+)?$", body, re.M) for title, body in zip(sections[::2], sections[1::2])}
        self.assertEqual(list(groups), ["Get started", "Operate", "Models", "Several devices", "Analyse", "Research", "Shell"])
        self.assertEqual(groups["Get started"], ["watch", "init", "plan", "run", "local"])
        self.assertEqual({name for names in groups.values() for name in names} | {"together"}, set(self.completions("")))
        self.assertIn("Subcommands:", self.tideline("fleet --help").stdout)

    def test_without_a_command_the_everyday_ones_are_listed(self):
        self.assertEqual(self.tideline("", exit_code=2).stderr, self.tideline("help").stdout)
        overview = self.tideline("--help").stdout
        self.assertEqual(overview, self.tideline("help").stdout)
        self.assertEqual(set(self.completions("")) - set(re.findall(r"[a-z-]+", overview)), {"together"})
        self.assertEqual(len(re.findall(r"^  [a-z]+  ", self.tideline("help").stdout, re.M)), 12)
        self.assertEqual(self.tideline("help fleet up").stdout, self.tideline("fleet up --help").stdout)
        self.assertIn("did you mean 'watch'?", self.tideline("help wach", exit_code=2).stderr)

    def test_help_shows_only_the_common_options(self):
        table = re.findall(r'{"([a-z ]+)", "(-.*)"}', (ROOT / "apps/tideline/cli/help.cpp").read_text(encoding="utf-8"))
        self.assertGreater(len(table), 20)
        for command, options in table:
            with self.subTest(command):
                brief = self.tideline(f"help {command}").stdout
                self.assertEqual(re.findall(r"^  (-[\w-]+)", brief, re.M), options.split())
                self.assertIn(f"All options: tideline {command} --help-all\n", brief)

    def test_help_is_short_and_help_all_is_complete(self):
        everything = " ".join(self.tideline("--help-all").stdout.split())
        sections = re.split(r'^\.SS "tideline (.*)"$', self.tideline("manual").stdout.replace("\\-", "-"), flags=re.M)[1:]
        self.assertGreater(len(sections), 100)
        for command, section in zip(sections[::2], sections[1::2]):
            with self.subTest(command):
                with mock.patch.dict(os.environ, COLUMNS="100"):
                    brief = self.tideline(f"{command} --help").stdout
                self.assertLessEqual(brief.count("\n"), 60, "select fewer options in apps/tideline/cli/help.cpp")
                full = self.tideline(f"{command} --help-all").stdout
                for names in re.findall(r"^\\fB(-.*?)\\fR", section, re.M):
                    self.assertIn(names.replace(" ", ""), full.split())
                    self.assertIn(f" {names.replace(' ', '')} ", everything)
                if "Subcommands:" not in full:
                    self.assertEqual(brief.count("(required)"), full.count("(required)"))
                    self.assertEqual(*(re.findall(r"^  tideline (?:.*\\\n)*.*", text, re.M) for text in (brief, full)))

    def test_examples_can_be_pasted_into_a_shell(self):
        examples = re.findall(r"^ {2,4}tideline (?:.*\\\n)*.*", self.tideline("manual --markdown").stdout, re.M)
        self.assertGreater(len(examples), 100)
        checked = subprocess.run(["bash", "-n"], input="\n".join(examples), text=True, capture_output=True, check=False)
        self.assertEqual(checked.stderr, "")
        self.assertEqual([line for line in examples if re.search(r"\S  +[^ #]", line)], [], "a remark needs '#'")

    def test_only_help_all_has_details(self):
        for command, detail in (("compress", "    bias-correction: "), ("serve", "(not with "), ("plan", " --pareto latency,")):
            self.assertNotIn(detail, self.tideline(f"{command} --help").stdout)
            self.assertIn(detail, self.tideline(f"{command} --help-all").stdout)

    def test_help_wraps_and_loses_no_word(self):
        for arguments in ("help", "--help-all", "help local run", "help train"):
            with mock.patch.dict(os.environ, COLUMNS="80"):
                wrapped = self.tideline(arguments).stdout
            self.assertEqual(wrapped.split(), self.tideline(arguments).stdout.split())
            breakable = [line for line in wrapped.splitlines() if " tideline " not in line and " " in line.strip()]
            self.assertEqual([line for line in breakable if len(line) > 80], [])

    def test_help_keeps_each_example_on_one_line(self):
        with mock.patch.dict(os.environ, COLUMNS="60"):
            wrapped = self.tideline("plan --help-all").stdout
        self.assertEqual(wrapped.partition("Examples:\n")[2], self.tideline("plan --help-all").stdout.partition("Examples:\n")[2])
        self.assertIn(" --objective accuracy --limit latency=10ms\n", wrapped)

    def test_both_names_of_an_option_are_one_option(self):
        manual = self.tideline("manual").stdout.replace("\\-", "-")
        for command, name, released in OPTION_ALIASES:
            with self.subTest(command=command, name=name):
                for spelling in (name, released):
                    self.assertRegex(self.tideline(f"{command} {spelling}", exit_code=2).stderr, f"^{name}: 1 required")
                self.assertLessEqual({name, released}, set(self.completions(f"{command} --")))
                self.assertIn(f"{name}, {released}", manual)

    def test_together_is_multiview(self):
        self.assertEqual(self.tideline("together --help").stdout, self.tideline("multiview --help").stdout)
        self.assertIn("Alias: `tideline together`", self.tideline("manual").stdout)
        self.assertIn("-a together", self.tideline("completion fish").stdout)
        self.assertIn("did you mean --patience?", self.tideline("together model.onnx --patiense 1s", exit_code=2).stderr)
        # The list of devices must leave the last word to the model under either name.
        for command in ("multiview", "together"):
            self.assertNotIn("model is required",
                             self.tideline(f"{command} --data npy:data --devices a b missing.onnx", exit_code=3).stderr)

    def test_an_unknown_subcommand_is_named(self):
        self.assertIn("there is no command 'fleet stats'; did you mean 'fleet status'?",
                      self.tideline("fleet stats a.yaml", exit_code=2).stderr)

    def test_a_fleet_file_takes_events_for_answers(self):
        shutil.copy(ROOT / "examples/fleets/home-cluster.yaml", self.folder)

        def validate(of_fleet, of_task, exit_code=0):
            task = {"name": "door", "model": "objects", "source": "gateway", "rate": "1/s", "deadline": "1s"}
            fleet = {"version": 1, "cluster": "home-cluster.yaml", "models": [{"name": "objects", "file": "objects.onnx"}],
                     "tasks": [task | of_task]}
            (self.folder / "fleet.yaml").write_text(json.dumps(fleet | of_fleet), encoding="utf-8")
            done = self.tideline("config validate -o json fleet.yaml", exit_code=exit_code)
            return done.stderr if exit_code else done.stdout

        sinks = [{"post": "https://hooks.example/${TIDELINE_UNSET_HOOK}"}]
        released = validate({"answers": sinks}, {})
        self.assertIn("TIDELINE_UNSET_HOOK", released)
        self.assertEqual(validate({"events": sinks}, {}), released)
        self.assertEqual(validate({}, {"events": sinks}), validate({}, {"answers": sinks}))
        self.assertIn("give only one", validate({"events": sinks, "answers": sinks}, {}, 3))


if __name__ == "__main__":
    unittest.main()
