"""Optuna: the workers share one study, and each step is a trial."""

import contextlib

import optuna

optuna.logging.set_verbosity(optuna.logging.ERROR)
optuna.logging.enable_propagation()


def prepare(storage):
    optuna.create_study(storage=storage.url("study"), study_name="parabola")


@contextlib.contextmanager
def steps(storage, worker):
    # The choices of other samplers and pruners depend on the order of the workers.
    study = optuna.load_study(storage=storage.url("study"), study_name="parabola",
                              sampler=optuna.samplers.RandomSampler(seed=worker))

    def step(number):
        def objective(trial):
            trial.set_user_attr("step", [worker, number])
            x = trial.suggest_float("x", -10, 10)
            trial.report(x, step=0)
            if trial.suggest_categorical("fate", ["finish", "go on", "prune"]) == "prune":
                raise optuna.TrialPruned
            return (x - 2) ** 2

        study.optimize(objective, n_trials=1)

    yield step


def data(storage):
    steps = "trial_user_attributes NATURAL JOIN"
    return storage.rows(
        "study",
        numbers="SELECT number FROM trials",
        states=f"SELECT value_json, state FROM {steps} trials",
        parameters=f"SELECT value_json, param_name, param_value, distribution_json FROM {steps} trial_params",
        reports=f"SELECT value_json, step, intermediate_value FROM {steps} trial_intermediate_values",
        values=f"SELECT value_json, value FROM {steps} trial_values")
